\set w random(:wlo, :whi)
BEGIN;
WITH taken AS (DELETE FROM waiting WHERE w = :w AND (d, order_id) IN (SELECT g, (SELECT order_id FROM waiting WHERE w = :w AND d = g ORDER BY order_id LIMIT 1) FROM generate_series(1, 10) g) RETURNING order_id) SELECT coalesce(array_agg(order_id), '{}') AS taken FROM taken \gset
UPDATE customer c SET balance = balance + (SELECT sum(amount) FROM order_line WHERE order_id = o.id) FROM orders o WHERE o.id = ANY (:taken::bigint[]) AND c.id = o.customer;
COMMIT;
