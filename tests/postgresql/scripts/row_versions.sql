-- in both executors
CREATE TABLE page (id int PRIMARY KEY, title text, price numeric, at timestamptz, tags text[], body jsonb, code char(4));
CREATE TABLE seen (id int, version xid);
WITH new AS (INSERT INTO page VALUES (1, 'a', 1.50, '2020-01-01 12:00+02', '{x}', '{"b": 1.0, "a": null}', 'x'), (2, NULL, NULL, NULL, NULL, NULL, NULL) RETURNING id, xmin) INSERT INTO seen SELECT * FROM new;
SET TimeZone = 'Asia/Tokyo';
SELECT id, page.xmin = version AS is_same, page.xmin::text = version::text AS as_text, pg_typeof(page.xmin)::text FROM page JOIN seen USING (id);
RESET TimeZone;
UPDATE page SET title = 'b' FROM seen WHERE page.id = 1 AND seen.id = 1 AND page.xmin = version RETURNING page.xmin = version AS is_same;
UPDATE page SET title = 'c' FROM seen WHERE page.id = 1 AND seen.id = 1 AND page.xmin = version RETURNING title;
UPDATE page SET title = '' WHERE id = 2;
DELETE FROM page WHERE xmin = (SELECT version FROM seen WHERE id = 2) RETURNING id;
SELECT count(*) FROM page WHERE xmin = 1 OR xmin = '2' OR xmin = '2'::xid;
SELECT seen.id, page.xmin IS NULL AS is_missing FROM seen LEFT JOIN page ON page.id = seen.id + 1;
SELECT min(id) AS xmin FROM page ORDER BY xmin;
SELECT '16/B374D848'::pg_lsn, '0/00a'::pg_lsn, pg_wal_lsn_diff('16/B374D848', '1/0'), '1/0'::pg_lsn - '0/FF'::pg_lsn, '10/0'::pg_lsn > '9/0';
SELECT '1'::pg_lsn;
SELECT pg_current_wal_lsn() > '0/0', pg_last_wal_replay_lsn(), pg_last_xact_replay_timestamp();
