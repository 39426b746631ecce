"""Makes the sample of consumers. In the root of the repository:

python -m tests.samples.make_consumers db && tar cJf tests/samples/consumers-format-6.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("CREATE TABLE item (id int PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'cup')")
    db.sql("CREATE ROLE clerk REPLICATION; GRANT SELECT ON item TO clerk")
    db.sql("SELECT pg_create_consumer('mailer')")
    with db.session(role="clerk") as clerk:
        clerk.sql("SELECT pg_create_consumer('audit')")
    db.sql("UPDATE item SET name = 'mug'")
