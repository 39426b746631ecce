"""Makes the sample of operators, roles that manage roles, grant options, storage parameters and what routines
declare. In the root of the repository:

python -m tests.samples.make_definitions db && tar cJf tests/samples/definitions-format-5.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("""
CREATE TABLE item (id int PRIMARY KEY WITH (fillfactor = 61), size int) WITH (fillfactor = 62);
CREATE INDEX by_size ON item (size) WITH (fillfactor = 63);
CREATE TABLE day (number int) PARTITION BY LIST (number);
CREATE TABLE rest PARTITION OF day DEFAULT WITH (fillfactor = 64);
CREATE INDEX ON day (number);
ALTER INDEX rest_number_idx RENAME TO part;
ALTER INDEX part SET (fillfactor = 65);
COMMENT ON INDEX part IS 'own';
INSERT INTO item VALUES (1, 5), (2, 6);
CREATE FUNCTION is_odd(n int) RETURNS bool IMMUTABLE RETURN n % 2 = 1;
CREATE FUNCTION plus(a int, b int) RETURNS int IMMUTABLE RETURN a + b;
CREATE FUNCTION first_item() RETURNS SETOF item COST 7 ROWS 1 LANGUAGE sql AS 'TABLE item LIMIT 1';
CREATE PROCEDURE twice(n int, OUT doubled int) LANGUAGE plpgsql AS 'BEGIN doubled := 2 * n; END';
CREATE OPERATOR ## (FUNCTION = is_odd, RIGHTARG = int);
CREATE OPERATOR <+> (FUNCTION = plus, LEFTARG = int, RIGHTARG = int);
CREATE VIEW odd AS SELECT id FROM item WHERE ## id;
CREATE ROLE boss CREATEROLE;
CREATE ROLE team ADMIN boss;
GRANT SELECT ON item TO boss WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO boss WITH GRANT OPTION""")
    db.session(role="boss").sql("CREATE ROLE clerk; GRANT SELECT ON item TO clerk")
