-- Extensions in schemas of their own, and definitions that use their types, functions, operators and operator classes.
CREATE SCHEMA extensions;
CREATE SCHEMA app;
CREATE EXTENSION pgcrypto WITH SCHEMA extensions;
CREATE EXTENSION "uuid-ossp" WITH SCHEMA extensions;
CREATE EXTENSION pg_trgm WITH SCHEMA extensions;
CREATE EXTENSION hstore WITH SCHEMA extensions;
CREATE EXTENSION citext;
CREATE EXTENSION ltree;
CREATE EXTENSION unaccent;
COMMENT ON EXTENSION ltree IS 'paths of categories';
SET search_path = app, public, extensions;

CREATE DOMAIN email AS citext CHECK (VALUE LIKE '%@%'::text);
CREATE TABLE person (
    id uuid DEFAULT uuid_generate_v4(),
    token bytea DEFAULT extensions.gen_random_bytes(4),
    name text CHECK (similarity(name, 'nobody') < 0.5::real),
    email email UNIQUE,
    nicknames citext[],
    tags hstore DEFAULT 'new=>yes' CHECK (NOT tags ? 'secret'),
    category ltree
);
CREATE INDEX ON person USING gin (name extensions.gin_trgm_ops);
CREATE INDEX ON person ((tags -> 'city'));
CREATE FUNCTION city(tags hstore) RETURNS text LANGUAGE plpgsql SET search_path = extensions
    AS $$BEGIN RETURN tags -> 'city'; END$$;
CREATE VIEW found AS
    SELECT unaccent(name) AS plain, tags -> 'city' AS city, akeys(tags || 'a=>b'::hstore) AS keys, nlevel(category)
    FROM person WHERE name % 'Zoe' OR name OPERATOR(extensions.%) 'Zoë' OR category <@ 'top';
CREATE VIEW pairs AS SELECT key, value FROM person, each(tags);
INSERT INTO person VALUES
    ('00000000-0000-4000-8000-000000000001', '\x01', 'Zoë', 'Zoe@example.org', '{Zo}', 'city=>Oslo', 'top.a');
ALTER EXTENSION ltree SET SCHEMA extensions;
