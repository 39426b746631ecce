"""Makes the sample of a version of scheduled backups: python make_archive.py archive-N, with that release."""

import sys
import tempfile
from contextlib import closing

import phantomdb
from phantomdb.backups.places import Folder
from phantomdb.backups.writer import Writer
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups

with (
    tempfile.TemporaryDirectory() as folder,
    phantomdb.open(folder, retention_s=600) as db,
    closing(LocalGroups(db.store, 2)),
    closing(Writer(db.store, Folder(sys.argv[1]))) as writer,
):
    shard_tables(db.queries.tables)
    db.sql("CREATE TABLE t (id int PRIMARY KEY, v text) PARTITION BY HASH (id)")
    db.sql("INSERT INTO t SELECT generate_series(1, 9), 'base'")
    writer.add_base(ask=lambda orders: [None] * len(orders))
    db.sql("UPDATE t SET v = 'changes' WHERE id = 2; DELETE FROM t WHERE id <> 2")
    writer.add_changes()
    writer.seal()
