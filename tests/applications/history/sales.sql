-- The sources of a warehouse: the sales of a hundred days.
INSERT INTO raw.customer SELECT n, 'region ' || n % 7, timestamp '2020-01-01' FROM generate_series(1, :rows / 10) n;
INSERT INTO raw.sale
SELECT n, 1 + n % (:rows / 10), (1 + n % 50) * 0.25, timestamp '2020-01-01' + n % 100 * interval '1 day'
FROM generate_series(1, :rows) n;
