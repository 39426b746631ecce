"""Makes the sample of consumers. In the root of the repository:

python -m tests.samples.make_consumers db backups && tar cJf tests/samples/consumers-format-8.tar.xz db backups

consumers-format-6.tar.xz has such a database up to its UPDATE, as 0.4.0 wrote it.
"""

import sys
from contextlib import closing

import phantomdb
from phantomdb.backups.places import place_at
from phantomdb.backups.writer import Writer

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("CREATE TABLE item (id int PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'cup')")
    db.sql("CREATE ROLE clerk REPLICATION; GRANT SELECT ON item TO clerk")
    db.sql("SELECT pg_create_consumer('mailer')")
    with db.session(role="clerk") as clerk:
        clerk.sql("SELECT pg_create_consumer('audit')")
    db.sql("UPDATE item SET name = 'mug'")
    db.sql("INSERT INTO item (id) VALUES (4), (3), (2); DELETE FROM item WHERE id = 3")
    with closing(Writer(db.store, place_at(sys.argv[2]))) as writer:
        writer.add_base()
