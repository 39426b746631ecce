"""A commit for which the memory ends is whole or absent afterwards, and its error tells the truth."""

import os
import resource
import subprocess
import sys
from pathlib import Path

import pytest

from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.store import Store
from tests.support.paths import environment

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="it needs Linux's RLIMIT_AS")]
WHOLE = [(b"a", b"first"), (b"z", b"last")]


def commit_within(folder, spare_bytes):
    """Runs in a process of its own. A memtable allocates the bounds of range deletes when the log has them already."""
    with Store.open(folder) as db:
        db.kv.put(b"before", b"")
        txn = db.transaction()
        txn.kv.write({b"a": b"first", b"before": None})
        for number in range(600):
            txn.kv.delete_range(b"k%03d" % number + bytes(4000), b"k%03d" % number + bytes(4001))
        txn.kv.put(b"z", b"last")
        limits, pages = resource.getrlimit(resource.RLIMIT_AS), int(Path("/proc/self/statm").read_text().split()[0])
        resource.setrlimit(resource.RLIMIT_AS, (pages * resource.getpagesize() + spare_bytes, limits[1]))
        try:
            txn.commit()
            code = "committed"
        except PhantomError as error:
            code = error.code
        resource.setrlimit(resource.RLIMIT_AS, limits)
        assert list(db.kv.scan()) == (WHOLE if code == "committed" else [(b"before", b"")])
    os.write(1, code.encode())


def test_a_commit_without_memory_is_whole_or_absent(tmp_path):
    codes = []
    while "committed" not in codes:
        folder = str(tmp_path / str(len(codes)))
        program = f"import {__name__} as module; module.commit_within({folder!r}, {len(codes) + 1 << 21})"
        variables = environment() | {"MALLOC_ARENA_MAX": "1"}  # a further arena has reserved its addresses beforehand
        codes.append(subprocess.check_output([sys.executable, "-Pc", program], env=variables, text=True, timeout=600))
        with Store.open(folder) as db:
            assert list(db.kv.scan()) == ([(b"before", b"")] if codes[-1] == "out_of_memory" else WHOLE)
    assert "commit_unknown" in codes
