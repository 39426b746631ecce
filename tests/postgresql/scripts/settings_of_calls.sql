CREATE SCHEMA other;
CREATE TABLE item (id int PRIMARY KEY, name text, at timestamptz);
CREATE TABLE other.item (id int PRIMARY KEY, name text);
INSERT INTO item SELECT n, 'own ' || n, '2020-06-01 12:00+00' FROM generate_series(1, 4) n;
INSERT INTO other.item SELECT n, 'other ' || n FROM generate_series(1, 4) n;
SET search_path = public;
SET app.word = 'outside';
CREATE FUNCTION plain(int) RETURNS text LANGUAGE sql STABLE
    AS $$ SELECT name || ' ' || current_setting('app.word') FROM item WHERE id = $1 $$;
CREATE FUNCTION elsewhere(int) RETURNS text LANGUAGE sql STABLE SECURITY DEFINER SET search_path = other
    SET app.word = 'inside' AS $$ SELECT name || ' ' || current_setting('app.word') FROM item WHERE id = $1 $$;
CREATE FUNCTION zoned(int) RETURNS text LANGUAGE sql STABLE SET timezone = 'Asia/Tokyo' SET datestyle = 'German'
    AS 'SELECT at::text FROM item WHERE id = $1';
-- each call gives the settings back
SELECT plain(id), elsewhere(id), plain(id + 0), zoned(id), at::text, current_setting('search_path') FROM item ORDER BY id;
-- also if the body changes some: a plain SET outlasts the call, and SET LOCAL the rest of the transaction
CREATE FUNCTION changing(n int, is_local boolean) RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = other
    AS $$ BEGIN IF n = 2 THEN PERFORM set_config('app.word', 'changed', is_local); END IF; RETURN public.plain(n); END $$;
SELECT changing(id, false), current_setting('search_path') FROM item ORDER BY id;
SELECT plain(1), current_setting('search_path');
SET app.word = 'outside';
SELECT changing(2, true);
SELECT plain(1), current_setting('search_path');
-- or fails
CREATE FUNCTION failing() RETURNS int LANGUAGE sql SECURITY DEFINER SET app.word = 'failing' SET search_path = other
    AS 'SELECT 1 / (id - id) FROM item';
CREATE FUNCTION catching(int) RETURNS text LANGUAGE plpgsql
    AS 'BEGIN RETURN failing(); EXCEPTION WHEN division_by_zero THEN RETURN plain($1); END';
SELECT catching(id) FROM item ORDER BY id;
BEGIN;
SELECT elsewhere(1);
SET LOCAL app.word = 'local';
SELECT elsewhere(2), plain(2);
SET app.word = 'lasting';
SELECT elsewhere(3), plain(3);
COMMIT;
SELECT plain(4), current_setting('search_path');
RESET app.word;
DROP SCHEMA other CASCADE;
