ALTER TABLE unit ADD symbol text;
