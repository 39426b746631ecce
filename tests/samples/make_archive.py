"""Makes the sample of a version of scheduled backups: python make_archive.py archive-N, with that release."""

import sys
import tempfile
from contextlib import closing

import phantomdb
from phantomdb.core.backups.places import Folder
from phantomdb.core.backups.writer import Writer

with (
    tempfile.TemporaryDirectory() as folder,
    phantomdb.open(folder, retention_s=600) as db,
    closing(Writer(db.store, Folder(sys.argv[1]))) as writer,
):
    db.sql("CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'base')")
    writer.add_base()
    db.sql("INSERT INTO t VALUES (2, 'changes'); DELETE FROM t WHERE id = 1")
    writer.add_changes()
    writer.seal()
