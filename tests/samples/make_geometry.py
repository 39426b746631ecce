"""Makes the sample of a configuration of text search, of points and cubes, and of limits of connections.

python tests/samples/make_geometry.py db && tar cJf tests/samples/geometry-format-6.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1]) as db:
    db.sql("""
        CREATE EXTENSION unaccent; CREATE EXTENSION earthdistance CASCADE;
        CREATE ROLE app CONNECTION LIMIT 3; ALTER DATABASE main CONNECTION LIMIT 9;
        CREATE TEXT SEARCH CONFIGURATION plain (COPY = simple);
        ALTER TEXT SEARCH CONFIGURATION plain ALTER MAPPING FOR word WITH unaccent, simple;
        CREATE TABLE town (id uuid DEFAULT uuidv7(), name text, at point UNIQUE, language regconfig DEFAULT 'plain');
        CREATE INDEX town_words ON town USING gin (to_tsvector('plain', name));
        CREATE INDEX ON town USING gist (ll_to_earth(at[1], at[0]));
        INSERT INTO town (name, at) VALUES ('Besançon', '(6.02,47.24)')""")
