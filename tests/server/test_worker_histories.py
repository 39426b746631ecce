"""Histories of clients at four workers, while workers and the owner are killed and stopped, with compactions."""

from __future__ import annotations

import os
import signal
import threading
import time
from pathlib import Path

import pytest

import phantomdb
from tests.support.server.list_clients import ROWS, SMALL, TABLE, Clients
from tests.support.server.workers import SHORT_STALL, with_workers
from tests.support.waiting import until

pytestmark = pytest.mark.long


def test_the_history_is_strictly_serializable(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql(f"{TABLE}; {ROWS}")
    clients = Clients()
    for life in range(2):
        with with_workers(tmp_path, 4, *SMALL, before=SHORT_STALL) as served:
            clients.is_over = False
            threads = [threading.Thread(target=clients.run, args=(served.postgres, 8 * life + n)) for n in range(8)]
            for thread in threads:
                thread.start()
            try:
                for how in (signal.SIGKILL, signal.SIGSTOP):
                    clients.go_on()
                    os.kill(lost := min(served.workers()), how)
                    until(lambda: lost not in served.workers())
                for pid in (max(served.workers()), served.process.pid):  # for less than the time that makes a stall
                    clients.go_on()
                    os.kill(pid, signal.SIGSTOP)
                    time.sleep(1)
                    os.kill(pid, signal.SIGCONT)
                clients.go_on()
                assert served.metric("phantomdb_store_compactions_total") > 0
                served.process.kill()
            finally:
                clients.is_over = True
                for thread in threads:
                    thread.join()
    with phantomdb.open(tmp_path) as db:
        db.verify()
        clients.check(db.sql("SELECT k, elements FROM list"))
