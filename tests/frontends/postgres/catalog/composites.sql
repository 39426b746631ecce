-- Columns of composite types. The names sort against the order in which they must be created.
CREATE TYPE z AS (a integer, b text);
CREATE TYPE y AS (z z);
CREATE TABLE t (id integer PRIMARY KEY, c z DEFAULT '(1,)' CHECK ((c).a > 0), m y[]);
INSERT INTO t VALUES (1, (2, 'a "b"'), ARRAY[ROW((3, '')::z)::y, NULL]), (2, DEFAULT, NULL);
CREATE INDEX i ON t (((c).a));
CREATE VIEW v AS SELECT id, (c).b, m FROM t;
CREATE DOMAIN amount AS integer CHECK (VALUE > 0);
CREATE TYPE measured AS (size amount, sizes amount[]);
CREATE TABLE measure (id integer PRIMARY KEY, amounts amount[], whole measured);
INSERT INTO measure VALUES (1, '{1,2}', '(3,{4})');
CREATE VIEW measures AS SELECT id FROM measure;
ALTER VIEW measures ALTER id SET DEFAULT 7;
CREATE TABLE ranking (place integer PRIMARY KEY DEFERRABLE INITIALLY DEFERRED);
