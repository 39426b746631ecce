"""Makes the samples of indexes and primary keys over types that have an order of their own, and of USING gin.

python make_keys.py db && tar cJf keys-799e944.tar.xz db               with that release
python make_keys.py db rows && tar cJf keys-f251e1f.tar.xz db          with that release: also duplicate rows
python make_keys.py db newest && tar cJf keys-format-5.tar.xz db       the same tables in format 5, without duplicates
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("""
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TABLE feeling (mood mood PRIMARY KEY, note text UNIQUE);
INSERT INTO feeling VALUES ('ok', 'b'), ('happy', 'c'), ('sad', 'a');
CREATE TABLE post (id int PRIMARY KEY, mood mood REFERENCES feeling, doc jsonb, tags text[], title text);
CREATE INDEX by_mood ON post (mood);
CREATE INDEX by_doc ON post USING gin (doc);
CREATE INDEX by_tags ON post USING gin (tags);
CREATE INDEX by_title ON post USING gin (title gin_trgm_ops)""")
    for number in range(1, 301):
        db.sql(
            "INSERT INTO post VALUES (?, ?::text::mood, ?, ?, ?)",
            [number, ("sad", "ok", "happy")[number % 3], {"k": number}, ["all", f"t{number}"], f"post {number}"],
        )
    if sys.argv[2:]:
        db.sql("""
CREATE TABLE host (address inet PRIMARY KEY, gateway inet UNIQUE);
INSERT INTO host VALUES ('10.0.0.1', '9.0.0.10'), ('9.0.0.1', '9.0.0.9'), ('100.0.0.1', NULL);
CREATE TYPE pair AS (a int, b numeric);
CREATE TABLE point (id int PRIMARY KEY, at pair UNIQUE);
CREATE TABLE cell (at pair PRIMARY KEY);
INSERT INTO point VALUES (1, '(1,1.0)'), (2, '(10,2)'), (3, '(9,2)');
INSERT INTO cell VALUES ('(1,1.0)'), ('(10,2)'), ('(9,2)')""")
    if sys.argv[2:] == ["rows"]:
        db.sql("INSERT INTO point VALUES (4, '(1,1.00)'); INSERT INTO cell VALUES ('(1,1.00)')")
