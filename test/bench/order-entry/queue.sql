-- After schema.sql: orders wait in a queue for each district, until deliver.sql takes them.
CREATE TABLE waiting (w int, d int, order_id bigint, PRIMARY KEY (w, d, order_id));
CREATE FUNCTION enqueue() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	INSERT INTO public.waiting SELECT w, d, NEW.id FROM public.customer WHERE id = NEW.customer;
	RETURN NULL;
END $$;
CREATE TRIGGER enqueue AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION enqueue();
INSERT INTO orders (customer, number) SELECT id, 0 FROM customer;
INSERT INTO order_line (order_id, item, amount) SELECT id, id % 10000 + 1, 1 FROM orders;
