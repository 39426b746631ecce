-- the action of a foreign key counts as a trigger, but the triggers AFTER it wait for the statement
CREATE TABLE log (id serial, what text);
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE grandchild (id int REFERENCES child ON DELETE SET NULL ON UPDATE CASCADE);
CREATE FUNCTION children() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM child';
CREATE FUNCTION told() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log (what)
    VALUES (concat_ws(' ', TG_NAME, TG_TABLE_NAME, TG_OP, pg_trigger_depth(), children())); RETURN coalesce(NEW, OLD); END $$;
CREATE TRIGGER early BEFORE UPDATE OR DELETE ON child FOR EACH ROW EXECUTE FUNCTION told();
CREATE TRIGGER early BEFORE UPDATE ON grandchild FOR EACH ROW EXECUTE FUNCTION told();
CREATE TRIGGER once BEFORE UPDATE OR DELETE ON child EXECUTE FUNCTION told();
CREATE TRIGGER late AFTER UPDATE OR DELETE ON child FOR EACH ROW EXECUTE FUNCTION told();
CREATE TRIGGER direct AFTER DELETE ON child FOR EACH ROW WHEN (pg_trigger_depth() = 0) EXECUTE FUNCTION told();
CREATE TRIGGER second AFTER INSERT ON child REFERENCING NEW TABLE AS n FOR EACH ROW WHEN (children() = 2) EXECUTE FUNCTION told();
CREATE TRIGGER "Archive" AFTER DELETE ON parent FOR EACH ROW EXECUTE FUNCTION told();
CREATE TRIGGER archive AFTER DELETE ON parent FOR EACH ROW EXECUTE FUNCTION told();
INSERT INTO parent SELECT generate_series(1, 5);
INSERT INTO child TABLE parent;
INSERT INTO grandchild TABLE parent;
UPDATE parent SET id = 9 WHERE id = 1;
DELETE FROM parent WHERE id = 2;
DELETE FROM parent WHERE id = 3;
DELETE FROM parent WHERE id = 4;
DELETE FROM child WHERE id = 5;
UPDATE parent SET id = 6 WHERE id = 5;
DELETE FROM parent WHERE id = 6;
-- a statement on a partition is none on its table
CREATE TABLE whole (id int) PARTITION BY LIST (id);
CREATE TABLE part PARTITION OF whole DEFAULT;
CREATE TRIGGER once AFTER INSERT OR UPDATE OR DELETE ON whole EXECUTE FUNCTION told();
CREATE TRIGGER each_row AFTER INSERT OR UPDATE OR DELETE ON whole FOR EACH ROW EXECUTE FUNCTION told();
INSERT INTO part VALUES (1);
UPDATE part SET id = 2;
DELETE FROM part;
INSERT INTO whole VALUES (1);
DELETE FROM log RETURNING what;
CREATE FUNCTION adopted() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO parent VALUES (NEW.id); RETURN NULL; END';
CREATE TRIGGER adopt AFTER INSERT ON child FOR EACH ROW EXECUTE FUNCTION adopted();
INSERT INTO child VALUES (20);
ALTER TRIGGER adopt ON child RENAME TO "Adopt";
INSERT INTO child VALUES (20);
TRUNCATE log;
-- a copy of TG_ARGV counts from 0, and a slice from 1
CREATE TABLE t (seen text);
CREATE FUNCTION inlined(a text[]) RETURNS text LANGUAGE sql AS 'SELECT a[1]';
CREATE FUNCTION called(a text[]) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN a[1] || inlined(a); END';
CREATE FUNCTION generic(a anyarray) RETURNS anyelement LANGUAGE plpgsql AS 'BEGIN RETURN a[1]; END';
CREATE FUNCTION spread(VARIADIC a text[]) RETURNS SETOF text LANGUAGE sql AS 'SELECT a[1]';
CREATE PROCEDURE logged(a text[]) LANGUAGE sql AS 'INSERT INTO log (what) VALUES (a[1])';
CREATE FUNCTION copied() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE a text[] := TG_ARGV; b varchar[]; c text[]; --
    named ALIAS FOR TG_ARGV; BEGIN b := a; SELECT TG_ARGV INTO c; CALL logged(a); CALL logged('{p,q}'); --
    NEW.seen := concat_ws(' ', a[0], b[1], c[1], named[1], array_lower(a, 1), array_upper(b, 1), array_position(a, 'y'),
        '|', inlined(a), called('{p}'), called('{p}'), called('{p}'), called(a), generic(a), (SELECT spread(VARIADIC a)),
        '|', (a[1:])[1], (a[:])[1], (a || 'w'::text)[1], (a || '{w}'::text[])[1], ('{w}'::text[] || a)[1],
        ('w'::text || a)[1], (array_remove(a, 'y'))[1], (trim_array(a, 1))[1], (coalesce(a, '{}'))[1],
        (SELECT string_agg(a[i], '') FROM generate_subscripts(a, 1) i), '|'); --
    a[0] := 'n'; a := a || 'm'::text; EXECUTE 'SELECT $1 || $2[1]' INTO NEW.seen USING NEW.seen, a; --
    FOR i IN 1..4 LOOP NEW.seen := NEW.seen || a[1]; IF i = 2 THEN a := TG_ARGV; ELSE a := '{p,q}'; END IF; END LOOP; --
    RETURN NEW; END $$;
CREATE TRIGGER copied BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION copied('x', 'y', 'z');
INSERT INTO t VALUES (''), ('') RETURNING *;
SELECT called('{p,q}'), generic('{p,q}'::text[]), ('{p}'::text[] || 'q'::text)[1], what FROM log;
-- the function of a default finds names by the search path of the statement
CREATE SCHEMA tenant;
CREATE SEQUENCE numbers;
CREATE SEQUENCE tenant.numbers START 100;
CREATE FUNCTION prefix() RETURNS text LANGUAGE sql AS $$ SELECT 'public' $$;
CREATE FUNCTION tenant.prefix() RETURNS text LANGUAGE sql AS $$ SELECT 'tenant' $$;
CREATE FUNCTION label() RETURNS text LANGUAGE sql AS 'SELECT prefix()';
CREATE FUNCTION outer_label() RETURNS text LANGUAGE sql AS 'SELECT public.label()';
CREATE FUNCTION number() RETURNS bigint LANGUAGE sql AS $$ SELECT nextval('numbers') $$;
CREATE TABLE d (a text DEFAULT label(), b text DEFAULT outer_label(), c text DEFAULT prefix(), n bigint DEFAULT number());
SET search_path = tenant, public;
INSERT INTO d DEFAULT VALUES RETURNING *;
CREATE OR REPLACE FUNCTION public.label() RETURNS text LANGUAGE sql AS 'SELECT upper(prefix())';
RESET search_path;
INSERT INTO d DEFAULT VALUES RETURNING *;
DROP SCHEMA tenant CASCADE;
