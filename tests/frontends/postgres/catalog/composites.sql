-- Columns of composite types. The names sort against the order in which they must be created.
CREATE TYPE z AS (a integer, b text);
CREATE TYPE y AS (z z);
CREATE TABLE t (id integer PRIMARY KEY, c z DEFAULT '(1,)' CHECK ((c).a > 0), m y[]);
INSERT INTO t VALUES (1, (2, 'a "b"'), ARRAY[ROW((3, '')::z)::y, NULL]), (2, DEFAULT, NULL);
CREATE INDEX i ON t (((c).a));
CREATE VIEW v AS SELECT id, (c).b, m FROM t;
