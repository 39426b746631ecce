"""The store as a program uses it alone: opening, the feed, and the end of the program."""

import subprocess
import sys

import pytest

from phantomdb.core.errors import DatabaseClosed, DatabaseLocked, ReadOnlyDatabase
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store
from tests.support.paths import environment

UNCLOSED = """
import atexit, sys, threading
atexit.register(lambda: print(store.is_closed))  # the first to register runs last
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store

store, has_written = Store.open(sys.argv[1], Options(durability="none")), threading.Event()

def write():
    while True:
        store.kv.put(b"key", b"value")
        has_written.set()

threading.Thread(target=write, daemon=True).start()
has_written.wait()
"""


def test_a_folder_has_one_store_at_a_time(tmp_path):
    with Store.open(tmp_path) as store:
        store.kv.put(b"key", b"value")
        with pytest.raises(DatabaseLocked):
            Store.open(tmp_path)
    with pytest.raises(DatabaseClosed):
        store.kv.get(b"key")
    with Store.open(tmp_path, Options(read_only=True)) as reader:
        assert reader.kv.get(b"key") == b"value"
        with pytest.raises(ReadOnlyDatabase):
            reader.kv.delete(b"key")


def test_each_store_in_memory_is_a_new_one():
    with Store.open(":memory:") as one, Store.open(":memory:") as other:
        one.kv.put(b"key", b"value")
        assert one.is_in_memory and list(other.kv.scan()) == []


def test_a_feed_returns_a_transaction_as_one_batch(db):
    feed = db.feed()
    with db.transaction() as transaction:
        transaction.kv.write({b"a": b"1", b"b": None})
    assert feed.next_batch() == (transaction.commit_timestamp, [(b"a", b"1", None), (b"b", None, None)])
    assert feed.next_batch() is None
    feed.close()


@pytest.mark.slow
def test_a_program_that_ends_without_close_is_silent_and_keeps_its_data(tmp_path):
    command = [sys.executable, "-Pc", UNCLOSED, tmp_path]
    done = subprocess.run(command, env=environment(), capture_output=True, text=True, timeout=120, check=False)
    assert (done.stdout, done.stderr, done.returncode) == ("True\n", "", 0)
    with Store.open(tmp_path) as store:
        assert store.kv.get(b"key") == b"value"
