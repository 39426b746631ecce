"""A script that makes an object of each kind that a role can own, in the schema `own`."""

EVERYTHING = """
    CREATE SCHEMA own; CREATE TYPE own.e AS ENUM ('a'); CREATE TYPE own.c AS (x integer);
    CREATE TYPE own.r AS RANGE (subtype = integer); CREATE DOMAIN own.d AS integer CHECK (VALUE > 0);
    CREATE COLLATION own.de (provider = icu, locale = 'de'); CREATE SEQUENCE own.s; CREATE EXTENSION hstore;
    CREATE TABLE own.t (id serial PRIMARY KEY, e own.e, c own.c, d own.d, x text COLLATE own.de);
    CREATE TABLE own.p (id integer) PARTITION BY LIST (id); CREATE TABLE own.p1 PARTITION OF own.p FOR VALUES IN (1);
    CREATE FUNCTION own.f(integer) RETURNS integer IMMUTABLE RETURN $1; CREATE INDEX i ON own.t (own.f(id));
    CREATE VIEW own.v AS SELECT id FROM own.t; CREATE VIEW own.w AS SELECT id FROM own.v;
    CREATE MATERIALIZED VIEW own.m AS SELECT id FROM own.w; CREATE TABLE own.copy AS SELECT * FROM own.w
"""
