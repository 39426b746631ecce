CREATE TABLE person (id serial PRIMARY KEY, name text);
CREATE INDEX ON person (name);
CREATE TABLE result (id int PRIMARY KEY, a bigint, b bigint);
CREATE FUNCTION added(text) RETURNS int LANGUAGE sql AS 'INSERT INTO person (name) VALUES ($1) RETURNING id';
CREATE FUNCTION removed(int) RETURNS int LANGUAGE sql AS 'DELETE FROM person WHERE id = $1 RETURNING id';
CREATE FUNCTION name_of(int) RETURNS text LANGUAGE sql STABLE AS 'SELECT name FROM person WHERE id = $1';
CREATE FUNCTION people(int) RETURNS bigint LANGUAGE plpgsql STABLE AS 'BEGIN RETURN (SELECT count(*) FROM person); END';
CREATE FUNCTION named(text, int) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT count(*) FROM person WHERE name = $1';
CREATE FUNCTION everyone(int) RETURNS SETOF int LANGUAGE plpgsql STABLE
    AS 'BEGIN RETURN QUERY SELECT id FROM person; END';
CREATE FUNCTION people_now() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM person';
SELECT name_of(added('ann'));
SELECT name_of(removed(1));
SELECT n, added('bob'), people(n), people_now(), named('bob', n) FROM generate_series(1, 3) n;
SELECT n, (SELECT count(*) FROM everyone(added('cy') + n)) FROM generate_series(1, 2) n;
SELECT count(*) FROM generate_series(1, 3) n WHERE people(added('di')) = 5;
WITH new AS (INSERT INTO person (name) VALUES ('ed') RETURNING id) SELECT name_of(id), people(id) FROM new;
INSERT INTO result VALUES (1, added('flo'), people(1)), (2, people(added('flo')), people_now());
INSERT INTO result SELECT n, people(added('gus')), people(n) FROM generate_series(3, 4) n;
UPDATE result SET a = people(added('hal')), b = people(id) WHERE id > 3;
SELECT * FROM result ORDER BY id;
MERGE INTO result r USING generate_series(3, 6) n ON r.id = n WHEN MATCHED THEN UPDATE SET a = people(added('max'))
    WHEN NOT MATCHED AND name_of(added('max')) IS NULL THEN INSERT VALUES (n, people(added('max')), people(n));
SELECT * FROM result ORDER BY id;
-- earlier statements of the transaction are seen, whether they were few or many
BEGIN;
SELECT added('ida');
SELECT named('ida', added('ida'));
INSERT INTO person (name) SELECT 'jo' FROM generate_series(1, 300);
SAVEPOINT s;
DELETE FROM person WHERE name = 'jo';
ROLLBACK TO s;
SELECT sum(named('jo', added('jo'))), sum(people(removed(n + 20))) FROM generate_series(1, 20) n;
COMMIT;
SELECT count(*) FROM person;
-- each statement and each expression of a VOLATILE function begins anew
CREATE FUNCTION steps() RETURNS text[] LANGUAGE plpgsql AS $$ DECLARE id int; first text; BEGIN
    first := name_of(added('kim')); id := added('lou'); RETURN ARRAY[first, name_of(id),
    (SELECT name_of(id)), (SELECT name_of(added('max')))]; END $$;
SELECT added('ned'), steps();
-- inside a STABLE function: others of its kind, a VOLATILE one, a caught error, a notification
CREATE FUNCTION mixed(int) RETURNS bigint[] LANGUAGE plpgsql STABLE AS $$ DECLARE seen bigint[]; BEGIN
    PERFORM pg_notify('mixed', 'a'); seen := ARRAY[people($1), people_now(), people($1)]; BEGIN
    PERFORM 1 / (count(*) - count(*)) FROM person; EXCEPTION WHEN division_by_zero THEN
    seen := seen || people($1); END; RETURN seen; END $$;
SELECT mixed(added('ole'));
CREATE FUNCTION failing(int) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT 1 / count(*) FROM person WHERE id = $1';
SELECT failing(added('pat'));
SELECT count(*) FROM person WHERE name IN ('ole', 'pat');
