"""Instructions of the shortest calls, counted by valgrind: a comparison of two commits that no other load disturbs.

python asv_bench/instructions.py            run it in each of the two clones
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

COUNT = 3000
NAMES = ("put", "get", "INSERT", "SELECT")


def work(folder: str) -> None:
    """valgrind writes its count at each call of getppid()."""
    import phantomdb

    with phantomdb.open(folder, durability="none") as db:
        db.sql("CREATE TABLE item (id bigint PRIMARY KEY, name text)")
        keys, value = [b"%016d" % (i * 7919 % 10007) for i in range(2 * COUNT)], b"v" * 100
        calls: list[Callable[[int], object]] = [
            lambda i: db.kv.put(keys[i], value),
            lambda i: db.kv.get(keys[i]),
            lambda i: db.sql("INSERT INTO item VALUES (?, ?)", (i, "name")),
            lambda i: db.sql("SELECT name FROM item WHERE id = ?", (i,)).fetchall(),
        ]
        for call in calls:
            for first in (0, COUNT):  # the first round warms up
                for i in range(first, first + COUNT):
                    call(i)
                os.getppid()


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(
            [
                "valgrind",
                "-q",
                "--tool=callgrind",
                "--dump-before=getppid",
                "--separate-threads=yes",
                f"--callgrind-out-file={folder}/count",
                sys.executable,
                __file__,
                f"{folder}/db",
            ],
            check=True,
            env={**os.environ, "PYTHONHASHSEED": "0"},
        )
        for number, name in enumerate(NAMES, 1):
            total = re.findall(r"^totals: (\d+)", Path(f"{folder}/count.{2 * number}-01").read_text(), re.MULTILINE)
            print(f"{name:8}{int(total[0]) / COUNT:8.0f}")


if __name__ == "__main__":
    work(sys.argv[1]) if sys.argv[1:] else main()
