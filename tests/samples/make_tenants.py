"""Makes the sample of tables with a shard prefix. In the root of the repository:

python -m tests.samples.make_tenants db && tar cJf tests/samples/tenants-format-5.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("""
CREATE TABLE task (id int PRIMARY KEY, tenant text) PARTITION BY HASH (tenant);
CREATE TABLE remark (tenant text, task int REFERENCES task ON DELETE CASCADE) PARTITION BY HASH (tenant);
CREATE COLLECTION events PARTITION BY HASH ("of.tenant");
INSERT INTO task VALUES (1, 'a'), (2, NULL);
INSERT INTO remark VALUES ('a', 1), ('b', 1), (NULL, 2)""")
    db.collection("events").insert_many([{"_id": 1, "of": {"tenant": "a"}}, {"_id": 2}])
