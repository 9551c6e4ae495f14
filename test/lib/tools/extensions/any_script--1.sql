-- A script that runs what the test has put into a setting.
DO $$ BEGIN EXECUTE current_setting('application.script'); END $$;
