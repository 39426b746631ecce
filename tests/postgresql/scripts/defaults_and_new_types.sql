-- a default does not pass through the old type
CREATE TABLE visit (at date DEFAULT timestamp '2020-01-01 10:30', share int DEFAULT 1.25, code text DEFAULT 3);
ALTER TABLE visit ALTER at TYPE timestamp, ALTER share TYPE numeric, ALTER code TYPE int USING code::int;
INSERT INTO visit DEFAULT VALUES RETURNING *;
-- DEFAULT NULL is none
CREATE DOMAIN seven AS int DEFAULT 7;
CREATE TABLE note (a text DEFAULT NULL, b varchar(9) DEFAULT NULL, c seven DEFAULT NULL, d int NOT NULL DEFAULT 1);
ALTER TABLE note ALTER d SET DEFAULT NULL;
SELECT attname::text, atthasdef FROM pg_attribute WHERE attrelid = 'note'::regclass AND attnum > 0;
ALTER TABLE note ALTER a TYPE jsonb USING a::jsonb;
ALTER TABLE note ALTER d ADD GENERATED ALWAYS AS IDENTITY;
INSERT INTO note DEFAULT VALUES RETURNING a, b, c::int, d;
-- a serial column takes other types, and goes on counting
CREATE TABLE "My.Item" (id serial PRIMARY KEY);
INSERT INTO "My.Item" DEFAULT VALUES;
ALTER TABLE "My.Item" ALTER id TYPE varchar(36);
INSERT INTO "My.Item" DEFAULT VALUES RETURNING id;
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = '"My.Item"'::regclass;
ALTER TABLE "My.Item" ALTER id TYPE uuid USING gen_random_uuid();
ALTER TABLE "My.Item" ALTER id TYPE bigint USING id::bigint;
CREATE TABLE twin (LIKE "My.Item" INCLUDING DEFAULTS);
INSERT INTO twin DEFAULT VALUES RETURNING id;
ALTER TABLE note ALTER d TYPE text;
-- a foreign key that is NOT VALID stays untested
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child AS SELECT 5 AS parent;
ALTER TABLE child ADD FOREIGN KEY (parent) REFERENCES parent NOT VALID;
ALTER TABLE parent ALTER id TYPE smallint;
-- expressions are bound again with the objects that they meant
CREATE TYPE mood AS ENUM ('ok', 'sad');
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 * 2; END';
CREATE TABLE day (n int CHECK (twice(day.n) < 9 OR m = 'ok'::mood OR word = 'ok'), m mood, word text,
    moods mood[] DEFAULT '{ok,sad}');
CREATE INDEX ON day (twice(n));
ALTER FUNCTION twice RENAME TO doubled;
ALTER TYPE mood RENAME VALUE 'ok' TO 'all right';
ALTER TYPE mood RENAME TO feeling;
ALTER TABLE day RENAME TO entry;
SET search_path = '';
ALTER TABLE public.entry ALTER n TYPE smallint;
RESET search_path;
INSERT INTO entry VALUES (5, 'all right', ''), (5, 'sad', 'ok') RETURNING moods::text;
INSERT INTO entry VALUES (5, 'sad', 'all right');
-- dumps write "bit" for bits of any length
CREATE TABLE flags (mask bit(3) DEFAULT '101'::"bit");
INSERT INTO flags DEFAULT VALUES RETURNING mask::text, bit '110'::text, '110'::bit::text;
