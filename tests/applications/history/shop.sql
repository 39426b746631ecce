-- The shop that each mapper and query builder defines in its own way. All purchases of the past have been shipped.
INSERT INTO product (name, price, stock) SELECT 'product ' || n, n + 0.5, 1000000 FROM generate_series(1, 100) n;
INSERT INTO customer (email, profile)
SELECT 'c' || n || '@example.com', jsonb_build_object('tier', n % 5, 'tags', jsonb_build_array('t' || n % 100))
FROM generate_series(1, :rows / 10) n;
INSERT INTO purchase (customer_id, product_id, quantity, state, created_at)
SELECT 1 + n % (:rows / 10), 1 + n % 97, 1, 'shipped', timestamptz '2020-01-01 00:00Z' + n * interval '1 minute'
FROM generate_series(1, :rows) n;
