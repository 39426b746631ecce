"""Makes the sample of rows whose large values have keys of their own.

python tests/samples/make_large_values.py db && tar cJf tests/samples/large-values-format-7.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1]) as db:
    db.sql("CREATE TABLE file (name text PRIMARY KEY, downloads int, note text, content bytea)")
    db.sql("INSERT INTO file VALUES ('both', 0, $1, $2)", ["n" * 9000, bytes(range(256)) * 200])
    db.sql("INSERT INTO file VALUES ('one', 0, NULL, $1), ('none', 0, 'short', '')", [b"c" * 8193])
    db.sql("UPDATE file SET downloads = length(name)")
