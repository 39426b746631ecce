-- A schema with its objects in one statement, names with the database, and foreign keys of several columns.
SELECT max(id) FROM shop.migrations;
INSERT INTO shop.migrations VALUES (1);
CREATE TABLE shop.migrations (id int);
DROP SCHEMA IF EXISTS shop CASCADE;
CREATE SCHEMA shop CREATE TABLE public.outside (id int);
CREATE SCHEMA shop CREATE TEMPORARY TABLE short (id int);
CREATE SCHEMA shop CREATE TABLE fine (id int) CREATE VIEW broken AS SELECT nothing FROM fine;
SELECT count(*) FROM pg_namespace WHERE nspname = 'shop';
CREATE SCHEMA shop AUTHORIZATION nobody_at_all;
CREATE SCHEMA shop AUTHORIZATION CURRENT_USER
  GRANT SELECT, INSERT ON author TO PUBLIC
  GRANT USAGE, CREATE ON SCHEMA shop TO PUBLIC
  CREATE VIEW names AS SELECT name AS create, 'CREATE TABLE' AS grant FROM author
  CREATE INDEX ON author (name)
  CREATE TABLE author (tenant int, id int DEFAULT nextval('shop.numbers'), name text, PRIMARY KEY (tenant, id))
  CREATE SEQUENCE numbers;
INSERT INTO shop.author (tenant, name) VALUES (1, 'Ann'), (1, 'Bob'), (2, 'Cleo');
SELECT * FROM shop.names ORDER BY 1;
SELECT schemaname, indexname FROM pg_indexes WHERE tablename = 'author' ORDER BY 2;

-- A post outlives its author, and stays with its tenant.
CREATE TABLE shop.post (id int PRIMARY KEY, tenant int NOT NULL, author int,
  FOREIGN KEY (tenant, author) REFERENCES shop.author ON DELETE SET NULL (id));
CREATE TABLE shop.post (id int PRIMARY KEY, tenant int NOT NULL, author int,
  FOREIGN KEY (tenant, author) REFERENCES shop.author ON DELETE SET NULL (editor));
CREATE TABLE shop.post (id int PRIMARY KEY, tenant int NOT NULL, author int,
  FOREIGN KEY (tenant, author) REFERENCES shop.author ON DELETE SET NULL (author));
CREATE INDEX ON shop.post (tenant, author);
CREATE TABLE shop.draft (id int PRIMARY KEY, tenant int, author int DEFAULT 2,
  FOREIGN KEY (tenant, author) REFERENCES shop.author ON UPDATE SET NULL ON DELETE SET DEFAULT (author));
INSERT INTO shop.post VALUES (1, 1, 1), (2, 1, 2);
INSERT INTO shop.draft VALUES (1, 1, 1), (2, 2, 3);
DELETE FROM shop.author WHERE name = 'Ann';
DELETE FROM shop.author WHERE name = 'Bob';
UPDATE shop.author SET id = 30 WHERE name = 'Cleo';
SELECT * FROM shop.post ORDER BY id;
SELECT * FROM shop.draft ORDER BY id;

-- MATCH FULL: all columns are NULL, or none is.
CREATE TABLE shop.review (id int PRIMARY KEY, tenant int, author int);
INSERT INTO shop.review VALUES (1, 1, NULL);
ALTER TABLE shop.review ADD FOREIGN KEY (tenant, author) REFERENCES shop.author MATCH FULL;
UPDATE shop.review SET tenant = NULL;
ALTER TABLE shop.review ADD FOREIGN KEY (tenant, author) REFERENCES shop.author MATCH PARTIAL;
ALTER TABLE shop.review ADD FOREIGN KEY (tenant, author) REFERENCES shop.author MATCH FULL ON DELETE CASCADE DEFERRABLE;
INSERT INTO shop.review VALUES (2, NULL, NULL), (3, 2, 30);
INSERT INTO shop.review VALUES (4, NULL, 30);
INSERT INTO shop.review VALUES (4, 2, 31);
UPDATE shop.review SET author = NULL WHERE id = 3;
UPDATE shop.review SET author = 30 WHERE id = 2;
BEGIN;
SET CONSTRAINTS ALL DEFERRED;
UPDATE shop.review SET author = 30 WHERE id = 2;
UPDATE shop.review SET tenant = 2 WHERE id = 2;
COMMIT;
DELETE FROM shop.author WHERE name = 'Cleo';
SELECT * FROM shop.review ORDER BY id;
SELECT conname, confmatchtype::text, confdelsetcols, pg_get_constraintdef(oid) FROM pg_constraint
  WHERE contype = 'f' AND connamespace = 'shop'::regnamespace ORDER BY 1;
SELECT match_option::text FROM information_schema.referential_constraints
  WHERE constraint_schema = 'shop' ORDER BY constraint_name;

-- In a dump, the partitions of a table may have their columns in another order.
SET check_function_bodies = off;
SET row_security = off;
CREATE TABLE shop.note (tenant int, author int,
  FOREIGN KEY (tenant, author) REFERENCES shop.author ON DELETE SET NULL (author)) PARTITION BY LIST (tenant);
CREATE TABLE shop.note_1 (author int, tenant int,
  FOREIGN KEY (tenant, author) REFERENCES shop.author ON DELETE SET NULL (author));
ALTER TABLE shop.note ATTACH PARTITION shop.note_1 FOR VALUES IN (1);
INSERT INTO shop.author VALUES (1, 7, 'Dan');
INSERT INTO shop.note VALUES (1, 7);
DELETE FROM shop.author WHERE name = 'Dan';
SELECT * FROM shop.note;

-- dbt writes the database in front of each name.
DO $$ DECLARE statement text; BEGIN
  FOREACH statement IN ARRAY ARRAY[
    'CREATE TABLE @.copy AS SELECT * FROM @.author', 'CREATE VIEW @.shown AS SELECT * FROM @.copy',
    'CREATE INDEX by_id ON @.copy (id)', 'TRUNCATE @.copy', 'COMMENT ON TABLE @.copy IS ''x''',
    'COMMENT ON COLUMN @.copy.id IS ''y''', 'GRANT SELECT ON @.copy TO PUBLIC', 'DROP INDEX @.by_id',
    'CREATE TYPE @.mood AS ENUM (''ok'')', 'ALTER TABLE @.copy ADD mood @.mood',
    'CREATE FUNCTION @.one() RETURNS int RETURN 1', 'SELECT @.one()', 'DROP FUNCTION @.one()',
    'ALTER TABLE @.copy RENAME TO kept', 'DROP VIEW IF EXISTS @.shown CASCADE', 'DROP TYPE @.mood CASCADE'
  ] LOOP
    EXECUTE replace(statement, '@', quote_ident(current_database()) || '.shop');
  END LOOP;
END $$;
SELECT * FROM shop.kept;
CREATE TABLE elsewhere.shop.other (id int);
DROP TABLE too.many.dotted.names;

DROP RULE IF EXISTS old ON shop.post;
DROP SERVER IF EXISTS old CASCADE;
DROP PUBLICATION IF EXISTS old;
DROP SCHEMA shop CASCADE;
