-- How often and for how long the steps of a saga are tried (doc/using/sagas.md)

-- A step without a row has the defaults of quorum._saga_retry(), and so has a NULL. The bounds keep
-- the arithmetic from overflowing, which would fail where the failure of a step is recorded. They
-- also keep a row about as small as that of its step, so the quota need not count it.
CREATE TABLE quorum.saga_retry (
	saga text COLLATE "C",
	step integer,
	attempts integer CONSTRAINT attempts CHECK (attempts >= 0),
	undo_attempts integer CONSTRAINT undo_attempts CHECK (undo_attempts >= 0),
	first_pause interval CONSTRAINT first_pause CHECK (first_pause BETWEEN '1 ms' AND '100 years'),
	backoff double precision CONSTRAINT backoff CHECK (backoff BETWEEN 1 AND 1000),
	max_pause interval CONSTRAINT max_pause CHECK (max_pause BETWEEN '1 ms' AND '100 years'),
	timeout interval CONSTRAINT timeout CHECK (timeout BETWEEN '1 ms' AND '100 years'),
	deadline timestamptz,
	permanent_errors text COLLATE "C"
		CONSTRAINT permanent_errors CHECK (permanent_errors ~ '^(([0-9A-Z]{2}|[0-9A-Z]{5})(,|$)){0,32}$'),
	began timestamptz CONSTRAINT began CHECK (began BETWEEN '2000-01-01Z' AND '9999-01-01Z'),
	PRIMARY KEY (saga, step),
	FOREIGN KEY (saga, step) REFERENCES quorum.saga_step ON DELETE CASCADE
);
COMMENT ON TABLE quorum.saga_retry IS 'what set_saga_retry() has set for the steps of sagas; NULL stands for the default';
COMMENT ON COLUMN quorum.saga_retry.saga IS 'name of the saga';
COMMENT ON COLUMN quorum.saga_retry.step IS 'number of the step';
COMMENT ON COLUMN quorum.saga_retry.attempts IS 'how often the step is tried; 0 means no limit';
COMMENT ON COLUMN quorum.saga_retry.undo_attempts IS 'how often its undo is tried; 0 means no limit';
COMMENT ON COLUMN quorum.saga_retry.first_pause IS 'the pause after the first failed attempt';
COMMENT ON COLUMN quorum.saga_retry.backoff IS 'the factor by which each further pause grows';
COMMENT ON COLUMN quorum.saga_retry.max_pause IS 'the longest pause';
COMMENT ON COLUMN quorum.saga_retry.timeout IS 'how long the step may remain the current one';
COMMENT ON COLUMN quorum.saga_retry.deadline IS 'when the step must be done';
COMMENT ON COLUMN quorum.saga_retry.permanent_errors IS 'SQLSTATEs and their classes after which the step is not tried again, separated by commas';
COMMENT ON COLUMN quorum.saga_retry.began IS 'the time from which the timeout counts';

SELECT quorum._replicate_own_table('quorum.saga_retry', 8);
INSERT INTO quorum._added_table VALUES ('quorum.saga_retry', '1.3');

-- The policy of quorum.saga decides which sagas a role sees here.
ALTER TABLE quorum.saga_retry ENABLE ROW LEVEL SECURITY;
CREATE POLICY steer ON quorum.saga_retry
	USING (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga))
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga FOR SHARE));
GRANT SELECT, INSERT (saga, step),
	UPDATE (attempts, undo_attempts, first_pause, backoff, max_pause, timeout, deadline, permanent_errors, began)
	ON quorum.saga_retry TO PUBLIC;

-- The rules for one step, with the defaults filled in. The deadline includes the timeout, and is
-- infinite if the step has neither.
CREATE FUNCTION quorum._saga_retry(saga text, step integer) RETURNS quorum.saga_retry
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum.saga_retry;
BEGIN
	SELECT * INTO r FROM quorum.saga_retry x WHERE x.saga = $1 AND x.step = $2;
	-- A user who names a time expects the step to be tried for that long.
	r.attempts := coalesce(r.attempts, CASE WHEN r.timeout IS NULL AND coalesce(r.deadline, 'infinity') = 'infinity' THEN 5 ELSE 0 END);
	r.undo_attempts := coalesce(r.undo_attempts, 10);
	r.first_pause := coalesce(r.first_pause, '200 ms');
	r.backoff := coalesce(r.backoff, 2);
	r.max_pause := coalesce(r.max_pause, greatest(r.first_pause, '1 min'));
	r.deadline := least(r.deadline, r.began + r.timeout, 'infinity');
	RETURN r;
END
$$;

-- Sets next_try, after any change of a saga, so that a worker takes the saga up after that pause.
--
-- A step that is done outside begins here, in the transaction that makes it the current one, and
-- no worker looks at the saga before the step's deadline. If a worker recorded the beginning, its
-- transaction could make the client's finish_step() on another member fail with 40001.
CREATE FUNCTION quorum._saga_schedule(saga text, pause interval) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := (SELECT x FROM quorum.saga x WHERE x.name = $1);
	t quorum.saga_step := quorum._saga_current_step(s);
	due timestamptz := clock_timestamp() + pause;
BEGIN
	IF s.state = 'running' AND t.step IS NOT NULL THEN
		UPDATE quorum.saga_retry x SET began = clock_timestamp() WHERE x.saga = s.name AND x.step = t.step AND x.began IS NULL;
		IF t.action IS NULL THEN
			PERFORM quorum._saga_begin_outside(s);
			due := 'infinity';
		END IF;
		due := least(due, (quorum._saga_retry(s.name, t.step)).deadline);
	END IF;
	UPDATE quorum.saga x SET next_try = due WHERE x.name = s.name;
END
$$;

-- Records a failed attempt. After the last attempt of a step the saga is undone, and after the
-- last attempt of an undo the saga needs a person. Q0020 makes any attempt the last one.
CREATE FUNCTION quorum._saga_failed(saga text, error text, error_code text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga;
	r quorum.saga_retry;
	allowed integer;
	is_last boolean;
	pause_s double precision;
BEGIN
	SELECT * INTO s FROM quorum.saga x WHERE x.name = $1 AND x.state IN ('running', 'compensating') FOR UPDATE;
	IF NOT FOUND THEN		-- The saga has ended or was deleted while the attempt ran.
		RETURN;
	END IF;
	r := quorum._saga_retry(s.name, (quorum._saga_current_step(s)).step);
	allowed := CASE s.state WHEN 'running' THEN r.attempts ELSE r.undo_attempts END;
	-- The permanent errors are those of the step. Its undo is not given up for them.
	is_last := allowed > 0 AND s.attempts >= allowed - 1 OR error_code = 'Q0020'
		OR s.state = 'running' AND string_to_array(r.permanent_errors, ',') && ARRAY[error_code, left(error_code, 2)];
	IF is_last AND s.state = 'running' THEN
		UPDATE quorum.saga x SET error = $2, attempts = 0, state = 'compensating' WHERE x.name = s.name;
		pause_s := 0;
	ELSE
		UPDATE quorum.saga x SET error = $2, attempts = least(s.attempts, 2147483646) + 1,
			state = CASE WHEN is_last THEN 'stuck' ELSE s.state END
		WHERE x.name = s.name;
		-- The power is taken by logarithms, since it would overflow after some hundred attempts.
		pause_s := exp(least(ln(date_part('epoch', r.first_pause)) + greatest(s.attempts, 0) * ln(r.backoff),
			ln(date_part('epoch', r.max_pause))));
	END IF;
	PERFORM quorum._saga_schedule(s.name, make_interval(secs => pause_s));
END
$$;

-- If the current step of a running saga is past its deadline, begins to undo the saga and returns true.
CREATE FUNCTION quorum._saga_expire(s quorum.saga, step integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF s.state <> 'running' OR clock_timestamp() < (quorum._saga_retry(s.name, step)).deadline THEN
		RETURN false;
	END IF;
	PERFORM quorum._saga_failed(s.name, concat_ws('; ', format('step %s: its deadline has passed', step), s.error), 'Q0020');
	RETURN true;
END
$$;

-- For the background worker: the milliseconds after which it cancels the current step, or 0 for
-- never. A deadline that is more than 24 days away counts as none, since its milliseconds would not
-- fit an integer.
CREATE FUNCTION quorum._saga_time_left(saga text) RETURNS integer
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((
		SELECT ceil(1000 * date_part('epoch', r.deadline - clock_timestamp()))
		FROM quorum.saga s, quorum._saga_retry(s.name, (quorum._saga_current_step(s)).step) r
		WHERE s.name = $1 AND s.state = 'running' AND r.deadline BETWEEN clock_timestamp() AND now() + interval '24 days'), 0)::integer
$$;

CREATE FUNCTION quorum.set_saga_retry(saga text, step integer DEFAULT NULL, attempts integer DEFAULT NULL,
	first_pause interval DEFAULT NULL, backoff double precision DEFAULT NULL, max_pause interval DEFAULT NULL,
	timeout interval DEFAULT NULL, deadline timestamptz DEFAULT NULL, permanent_errors text[] DEFAULT NULL,
	undo_attempts integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	argument text;
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM quorum.saga_step t WHERE t.saga = saga AND t.step = step) THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" has no step %s', saga, step);
	END IF;
	INSERT INTO quorum.saga_retry (saga, step)
	SELECT t.saga, t.step FROM quorum.saga_step t WHERE t.saga = saga AND t.step = coalesce(step, t.step)
	ON CONFLICT DO NOTHING;
	UPDATE quorum.saga_retry x SET attempts = coalesce(attempts, x.attempts), undo_attempts = coalesce(undo_attempts, x.undo_attempts),
		first_pause = coalesce(first_pause, x.first_pause), backoff = coalesce(backoff, x.backoff),
		max_pause = coalesce(max_pause, x.max_pause), timeout = coalesce(timeout, x.timeout), deadline = coalesce(deadline, x.deadline),
		permanent_errors = coalesce(upper(array_to_string(permanent_errors, ',')), x.permanent_errors)
	WHERE x.saga = saga AND x.step = coalesce(step, x.step);
	-- A pause that has begun goes on, but no longer than the new rules allow.
	PERFORM quorum._saga_schedule(saga, least(greatest(s.next_try, now()), clock_timestamp() + r.max_pause) - clock_timestamp())
	FROM quorum._saga_retry(saga, (quorum._saga_current_step(s)).step) r
	WHERE s.state IN ('running', 'compensating');
EXCEPTION WHEN check_violation THEN
	GET STACKED DIAGNOSTICS argument = CONSTRAINT_NAME;
	RAISE invalid_parameter_value USING MESSAGE = format('invalid value for argument "%s"', argument),
		DETAIL = CASE
			WHEN argument LIKE '%attempts' THEN 'The number must be positive, or 0 for no limit.'
			WHEN argument = 'backoff' THEN 'The factor must be between 1 and 1000.'
			WHEN argument = 'permanent_errors' THEN 'The array takes up to 32 SQLSTATEs, such as 23514, or classes, such as 22.'
			ELSE 'The interval must be between 1 ms and 100 years.' END;
END
$$;
COMMENT ON FUNCTION quorum.set_saga_retry(text, integer, integer, interval, double precision, interval, interval, timestamptz, text[], integer) IS
	'sets how often and for how long one step of a saga is tried, or each step; an argument that is left out keeps its value';

CREATE FUNCTION quorum.fail_permanently(error text) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE EXCEPTION USING ERRCODE = 'Q0020', MESSAGE = coalesce(error, 'permanent failure');
END
$$;
COMMENT ON FUNCTION quorum.fail_permanently(text) IS
	'in the function of a saga''s step or undo: raises an error after which that function is not tried again';
