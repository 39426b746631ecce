"""Databases on the disks of disks.py, for tests above the store."""

import phantomdb
from tests.support.storage.disks import SMALL


def opened(disk, path="/db", **options):
    return phantomdb.open(path, file_system=disk, **{**SMALL, **options})
