"""Makes the sample of tables with a shard prefix. In the root of the repository:

python -m tests.samples.make_tenants db && tar cJf tests/samples/shared-tenants-format-5.tar.xz db

tenants-format-5.tar.xz is the same without `folder`, from before a prefix had `shared`. It cannot be made again.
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
    db.session().sql("""
CREATE TABLE folder (id int PRIMARY KEY, tenant text, up int REFERENCES folder, note jsonb DEFAULT 'null')
    PARTITION BY HASH (tenant);
SET session_replication_role = replica;
INSERT INTO folder VALUES (1, 'a', 7)  -- an orphan shares all tenants""")
