"""Makes the sample of the stems of PyStemmer 3.1. Run it with release 0.4.0 and that version.

python tests/samples/make_stems.py db && tar cJf tests/samples/stems-of-0.4.0.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1]) as db:
    db.sql("""
        CREATE TABLE article (
            title text, body varchar, kept tsvector,
            made tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED);
        CREATE INDEX ON article USING gin (kept);
        CREATE INDEX ON article USING gin (made);
        CREATE INDEX ON article USING gin (to_tsvector('english', title));
        CREATE INDEX ON article USING bm25 (body) WITH (text_config = 'english');
        CREATE UNIQUE INDEX ON article ((to_tsvector('english', title)::text));
        CREATE INDEX ON article (title) WHERE to_tsvector('english', title) @@ to_tsquery('english', 'universe');
        INSERT INTO article VALUES ('university', 'An international organization of the universe'),
            ('gardens', 'Organic evenings'), ('tea', NULL);
        UPDATE article SET kept = setweight(to_tsvector('english', title), 'A') || to_tsvector('english', body);

        CREATE TABLE page (id int PRIMARY KEY, title text, body text, words tsvector, plain tsvector);
        CREATE TRIGGER words BEFORE INSERT OR UPDATE ON page FOR EACH ROW
            EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.german', title, body);
        INSERT INTO page SELECT 1, title, 'Aktuelle Themen der Lehrerinnen', NULL, to_tsvector('simple', title)
            FROM (VALUES ('Die Schulen')) AS one (title);

        CREATE TABLE apart (id int PRIMARY KEY, note text, words tsvector);
        CREATE INDEX ON apart USING gin (words);
        INSERT INTO apart VALUES (1, 'from another table', to_tsvector('english', 'university'));
        CREATE TABLE unused (kept tsvector)""")
    db.collection("note").create_index([("text", "text")])
    db.collection("note").insert_one({"_id": 1, "text": "an emergency"})
