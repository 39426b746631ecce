-- money and regclass are strings in JSON
CREATE TABLE fee (what regclass, amount money);
INSERT INTO fee VALUES ('fee', 1234.5), (NULL, NULL);
SELECT to_json(what)::text, to_jsonb(fee)::text, row_to_json(fee)::text, jsonb_build_object('a', amount, 'w', what)::text FROM fee;
SELECT jsonb_agg(what)::text, jsonb_agg(f)::text, array_to_json(array_agg(amount))::text FROM (TABLE fee) f;
SELECT back.what::text, back.amount::text FROM fee, jsonb_populate_record(NULL::fee, to_jsonb(fee)) back;
-- extra_float_digits rounds the texts of floats
CREATE TABLE shown (x float8, r real, t text);
INSERT INTO shown SELECT x, x FROM unnest('{0.30000000000000004,1e15,123456789.123,1.5e-7,-0,NaN,-Infinity}'::float8[]) x;
SET extra_float_digits = 0;
UPDATE shown SET t = x;
SELECT t, r::text, concat(x), ARRAY[x]::text, ROW(r)::text, to_jsonb(x)::text FROM shown WHERE x <> 0;
SET extra_float_digits = -15;
SELECT x::text, r::text FROM shown;
SET extra_float_digits = 3;
SELECT x::text, r::text, t FROM shown;
RESET extra_float_digits;
-- a list of column definitions tests domains at any depth
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE lot AS (n positive);
SELECT * FROM jsonb_to_record('{"a": {"n": 0}}') r (a lot);
SELECT * FROM jsonb_populate_record(NULL::record, '{"a": 0}') r (a positive);
-- NOT NULL of a domain holds for the domains over it
CREATE DOMAIN base AS int;
CREATE DOMAIN middle AS base;
CREATE DOMAIN top AS middle;
CREATE DOMAIN strict_top AS middle NOT NULL;
CREATE TABLE early (n top);
INSERT INTO early VALUES (NULL);
ALTER DOMAIN base SET NOT NULL;
DELETE FROM early;
ALTER DOMAIN base SET NOT NULL;
-- PostgreSQL's session would go on with what it has cached of top
ALTER DOMAIN top ADD CHECK (true);
CREATE TABLE late (n top);
INSERT INTO early VALUES (NULL);
INSERT INTO late VALUES (NULL);
SELECT NULL::top;
SELECT '{NULL}'::top[];
ALTER DOMAIN base DROP NOT NULL;
ALTER DOMAIN top ADD CHECK (true);
INSERT INTO early VALUES (NULL);
INSERT INTO late VALUES (NULL);
SELECT NULL::strict_top;
