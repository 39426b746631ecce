CREATE SCHEMA kept;
CREATE EXTENSION citext WITH SCHEMA kept;
CREATE EXTENSION hstore;
CREATE EXTENSION ltree;
CREATE EXTENSION pg_trgm;
CREATE COLLATION kept.blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE COLLATION counting (provider = icu, locale = 'en-u-kn');
COMMENT ON COLLATION counting IS 'digits are numbers';
CREATE DOMAIN title AS text COLLATE counting;
CREATE TYPE pair AS (a text COLLATE "sv-x-icu", b integer);
CREATE TABLE person (name text COLLATE "de-x-icu", login varchar(9) COLLATE kept.blind PRIMARY KEY, plain text,
  mail kept.citext UNIQUE, tags hstore DEFAULT 'a=>1', path ltree, called title, CHECK (plain COLLATE counting > ''));
CREATE TABLE account (mail kept.citext CHECK (mail OPERATOR(kept.<>) 'root'), path ltree CHECK (path <> 'a'),
  is_ada boolean GENERATED ALWAYS AS (mail OPERATOR(kept.=) ANY ('{ADA}'::kept.citext[])) STORED);
CREATE INDEX by_number ON person (plain COLLATE counting DESC);
CREATE INDEX by_code ON person (name COLLATE "C");
CREATE INDEX by_tags ON person USING gin (tags);
CREATE INDEX by_path ON person USING gist (path);
CREATE INDEX by_parts ON person USING gin (plain gin_trgm_ops);
CREATE VIEW sorted AS SELECT plain COLLATE counting AS plain, tags FROM person ORDER BY 1;
INSERT INTO person VALUES ('Zoe', 'Zoe', 'z10', 'Z@x', 'k=>"v\"", n=>NULL', 'a.b', 't'), ('adam', 'adam', 'z9', NULL, '', '', NULL);
