"""Statements that run or wait for long, and waiting until pg_stat_activity shows them."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

SETUP = "CREATE TABLE item (id integer PRIMARY KEY, n integer); INSERT INTO item VALUES (1, 0)"
SLEEP = "SELECT pg_sleep(120) AS report"
LOCK = "SELECT * FROM item WHERE id = 1 FOR UPDATE"
PATIENCE_S = 60


def eventually(found: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + PATIENCE_S
    while not (value := found()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return value


def pid_of(db: Any, condition: str) -> int:
    text = f"SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND {condition}"
    return int(eventually(lambda: db.sql(text).fetchall())[0][0])
