CREATE SEQUENCE s;
CREATE TABLE t (id int PRIMARY KEY, a bigint, b bigint);
INSERT INTO t SELECT i, i, -i FROM generate_series(1, 30) i;
-- a lateral subquery runs for each row that it names, even in a column that nobody reads
SELECT count(DISTINCT x) FROM t, LATERAL (SELECT t.id, gen_random_uuid() x) l;
SELECT count(DISTINCT x) FROM t LEFT JOIN LATERAL (SELECT * FROM (SELECT t.id, nextval('s') x) i) l ON true;
SELECT count(DISTINCT x) FROM t, LATERAL (SELECT t.id, max(random()) x FROM generate_series(1, 2)) l;
-- a subquery for several columns runs once for all of them
SELECT count(*) FROM t WHERE (a, b) = (SELECT a, b FROM t ORDER BY random() LIMIT 1);
SELECT count(*) FROM t WHERE (b, id) = (SELECT b, id FROM t ORDER BY random() LIMIT 1);
UPDATE t SET (b, a) = (SELECT b, a FROM t o WHERE o.id <> t.id ORDER BY random() LIMIT 1) RETURNING a + b;
INSERT INTO t TABLE t ON CONFLICT (id) DO UPDATE SET (a, b) = (SELECT a, b FROM t ORDER BY random() LIMIT 1) RETURNING a + b;
UPDATE t SET (a, b) = (SELECT id, random() * 1e15);
SELECT count(DISTINCT b) FROM t;
DELETE FROM t WHERE id > 3;
UPDATE t SET (b, a) = (SELECT nextval('s'), nextval('s')) RETURNING *;
UPDATE t SET (b, a) = (SELECT nextval('s'), nextval('s') WHERE id <> 2) RETURNING *;
INSERT INTO t TABLE t ON CONFLICT (id) DO UPDATE SET (b, a) = (SELECT nextval('s'), excluded.id) RETURNING *;
MERGE INTO t USING (VALUES (2)) v (id) ON t.id = v.id WHEN MATCHED THEN UPDATE SET (a, b) = (SELECT nextval('s'), v.id);
DO $$ BEGIN UPDATE t SET (a, b) = (SELECT n, n FROM nextval('s') n) WHERE id = 1; END $$;
TABLE t;
UPDATE t SET (a, b) = (SELECT random(), 1 FROM t);
-- a call that is written twice is made twice, and one that is written once is made once
SELECT sum(nextval('s')), sum(nextval('s')) FROM t;
SELECT a = b FROM (SELECT max(random()) OVER () a, max(random()) OVER () b FROM t) w;
SELECT array_agg(b) = array_agg(b ORDER BY b)
    FROM (SELECT random() a, random() b FROM generate_series(1, 30) ORDER BY b LIMIT 30) r;
CREATE DOMAIN positive AS bigint NOT NULL CHECK (VALUE > 0 AND VALUE < 1000);
SELECT nextval('s')::positive, nextval('s');
SELECT (-nextval('s'))::positive;
SELECT count((random() + 1)::positive) FROM generate_series(1, 30000);
SELECT DISTINCT ON (id % 2) id, nextval('s') FROM t ORDER BY id % 2, id DESC;
SELECT nextval('s');
