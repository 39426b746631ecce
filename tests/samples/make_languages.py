"""Makes the sample of a database with a locale, and of stems that are PostgreSQL's.

python tests/samples/make_languages.py db && tar cJf tests/samples/languages-format-6.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1]) as db:
    db.sql("CREATE DATABASE english LOCALE 'en_US.UTF-8'")
    db.session("english").sql("""
        CREATE TABLE person (name text PRIMARY KEY, code text COLLATE "C");
        INSERT INTO person VALUES ('Zoe', 'Zoe'), ('adam', 'adam')""")
    db.sql("""
        CREATE TABLE article (
            title text, kept tsvector, made tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED);
        CREATE INDEX ON article USING gin (made);
        CREATE INDEX ON article USING gin (to_tsvector('english', title));
        CREATE UNIQUE INDEX ON article ((to_tsvector('english', title)::text));
        CREATE INDEX ON article (title) WHERE to_tsvector('english', title) @@ to_tsquery('english', 'universe');
        INSERT INTO article SELECT word, to_tsvector('english', word) FROM unnest('{university,gardens}'::text[]) word;
        CREATE TABLE unused (kept tsvector)""")
