-- in both executors
-- DateStyle, IntervalStyle and bytea_output change the texts of values, and nothing that is stored.
CREATE TYPE visit AS (day date, stay interval, is_paid boolean);
CREATE TABLE t (id int PRIMARY KEY, d date, ts timestamp, tz timestamptz, b bytea, v visit, days date[], r daterange, note text);
INSERT INTO t VALUES
  (1, '1997-12-07', '1997-12-07 07:37:16.5', '1997-12-07 07:37:16+00', '\x005c41ff27', '(1997-12-07,1 day,t)', '{1997-12-07,NULL}', '[1997-12-07,1998-01-02)'),
  (2, '0099-01-31', '2020-02-29', '2020-07-01 00:00:00+00', '', NULL, '{}', 'empty');
CREATE TABLE span (id serial PRIMARY KEY, i interval);
INSERT INTO span (i) VALUES ('0'), ('1 year 2 mons'), ('-1 year -2 mons'), ('3 days 04:05:06'), ('-3 days -04:05:06.25'),
  ('1 year -3 days +04:05:06'), ('-1 mon 1 day -00:00:01'), ('00:00:01'), ('-00:00:00.1'), ('1 year 1 mon 1 day 01:01:01'),
  ('100 hours'), ('1 day'), ('1 day -1 hour'), ('-1 day -00:00:01');
SET timezone = 'Europe/Berlin';

SET datestyle = 'German';
SHOW datestyle;
SELECT id, d::text, ts::varchar, tz::text, v::text, days::text, days::text[], r::text FROM t ORDER BY id;
SELECT 'on ' || d, concat(d, '/', ts), format('%s %L', d, tz), quote_literal(d), array_to_string(days, ';') FROM t ORDER BY id;
SELECT to_jsonb(d)::text, to_jsonb(ts)::text, to_char(d, 'YYYY-MM-DD') FROM t WHERE id = 1;
INSERT INTO t (id, d, ts, v, r, note) VALUES (3, '01.02.2003', '1/2/2003 4:05', ROW('01.02.2003', '1 day', true), '[01.02.2003,01.03.2003)', date '2003-02-01');
SELECT id FROM t WHERE note::date = d;
SELECT 'infinity'::date::text, '-infinity'::timestamp::text;
SET datestyle = 'SQL';
SHOW datestyle;
SELECT id, d::text, ts::text, tz::text FROM t ORDER BY id;
SET datestyle = 'US';
SELECT id, d::text, ts::text, tz::text FROM t ORDER BY id;
SET datestyle = 'Postgres';
SELECT id, d::text, ts::text, tz::text, v::text FROM t ORDER BY id;
SET datestyle = 'European';
SET timezone = 'America/Sao_Paulo';
SELECT id, d::text, ts::text, tz::text FROM t ORDER BY id;
SELECT tz::text::timestamptz = tz, ts::text::timestamp = ts, d::text::date = d FROM t ORDER BY id;
SET datestyle = 'ISO, DMY';
SELECT '01/02/03'::date::text, '1 2 2003'::date::text, '2003 2 1'::date::text, '1 Feb 03'::date::text, 'Feb 1 03'::date::text;
SELECT '01/13/2003'::date;
SET datestyle = 'YMD';
SELECT '01/02/03'::date::text, '03-Feb-01'::date::text, '1-Feb-2003'::date::text, '03 02 01'::date::text, '03 Feb 01'::date::text;
SET datestyle = 'ISO, SQL';
SET datestyle = 'French';
RESET datestyle;
SELECT id, d::text, ts::text, v::text, r::text, note FROM t ORDER BY id;

SET intervalstyle = iso_8601;
SELECT i::text, i::text::interval = i FROM span ORDER BY id;
SET intervalstyle = postgres_verbose;
SELECT i::text, i::text::interval = i FROM span ORDER BY id;
BEGIN;
SET LOCAL intervalstyle = postgres;
SELECT i::text FROM span WHERE id = 4;
COMMIT;
SELECT i::text FROM span WHERE id = 4;
RESET intervalstyle;

SET bytea_output = escape;
SELECT b::text, b::text::bytea = b, ARRAY[b]::text FROM t ORDER BY id;
RESET ALL;
SELECT b::text FROM t ORDER BY id;

-- Hints are taken.
SET enable_seqscan = off;
SET random_page_cost = 1.1;
SET plan_cache_mode = force_custom_plan;
SET maintenance_work_mem = '1GB';
SET synchronous_commit = local;
SELECT name, current_setting(name) FROM pg_settings
  WHERE name IN ('enable_seqscan', 'random_page_cost', 'plan_cache_mode', 'maintenance_work_mem', 'synchronous_commit') ORDER BY 1;
RESET ALL;
SET statement_timeout = '2min';
SET work_mem = '1.5 GB';
SET effective_cache_size = '1GB';
SET log_temp_files = 7;
SELECT name, setting, unit FROM pg_settings WHERE name IN ('statement_timeout', 'work_mem', 'effective_cache_size',
    'log_temp_files', 'deadlock_timeout', 'autovacuum_naptime', 'idle_session_timeout', 'enable_sort') ORDER BY 1;
