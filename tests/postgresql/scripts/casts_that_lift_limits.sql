-- in both executors
CREATE TABLE t (id integer PRIMARY KEY, v varchar(3) UNIQUE, a varchar(3)[], at timestamp(0), c varchar(3) COLLATE "C");
INSERT INTO t VALUES (1, 'a', '{a}', '2020-01-01', 'b'), (2, 'b', '{b}', '2020-01-02', 'B');
CREATE DOMAIN note AS text;
CREATE TABLE copied AS SELECT v::text AS x, v::varchar AS y, v::varchar(5) AS z, v, a::text[], at::timestamp FROM t;
INSERT INTO copied VALUES ('long one', 'long one', 'five', 'abc', '{long one}', '2020-01-01 00:00:00.25');
SELECT * FROM copied ORDER BY x;
CREATE TABLE noted AS SELECT v::note FROM t;
INSERT INTO noted VALUES ('long one');
CREATE TABLE nested AS SELECT x, (SELECT v::text FROM t WHERE id = 1) AS y FROM (SELECT v::text AS x FROM t) s;
CREATE TABLE grouped AS SELECT v::text, count(*) FROM t GROUP BY 1 ORDER BY v::text;
CREATE TABLE united AS SELECT v::text FROM t UNION SELECT v FROM t;
CREATE VIEW shown AS SELECT id, v::text FROM t;
CREATE MATERIALIZED VIEW kept AS SELECT v::text FROM t;
SELECT relname, attname, format_type(atttypid, atttypmod) FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE attnum > 0 AND relname IN ('copied', 'nested', 'grouped', 'united', 'shown', 'kept') ORDER BY 1, 2;
SELECT DISTINCT v::text FROM t ORDER BY v::text;
SELECT c::text FROM t ORDER BY 1;
SELECT v::text, count(*) FROM t GROUP BY ROLLUP (v) ORDER BY 1;
SELECT id FROM shown WHERE v = 'a' OR v = 'long one';
SELECT id FROM t WHERE v IN (SELECT c::text FROM t);
SELECT pg_typeof(v)::text FROM shown;
SELECT x FROM (SELECT at::timestamp AS x FROM t) s WHERE x > '2020-01-01 00:00:00.25';
WITH RECURSIVE longer AS (SELECT v::text FROM t UNION ALL SELECT v || 'xy' FROM longer WHERE length(v) < 5)
    SELECT * FROM longer ORDER BY 1;
WITH changed AS (UPDATE t SET v = v RETURNING v::text) SELECT pg_typeof(v)::text, v FROM changed;
SELECT pg_typeof(x)::text, pg_typeof(y)::text FROM copied;
