"""Instructions of the shortest calls, counted by valgrind: a comparison of two commits that no other load disturbs.

python -m asv_bench.embedded.instructions            run it in each of the two clones
"""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from asv_bench.support.options import Parser, this_script

NAMES = ("put", "get", "INSERT", "SELECT")


def work(folder: str, count: int) -> None:
    """valgrind writes its count at each call of getppid()."""
    import phantomdb

    with phantomdb.open(folder, durability="none") as db:
        db.sql("CREATE TABLE item (id bigint PRIMARY KEY, name text)")
        keys, value = [b"%016d" % (i * 7919 % 10007) for i in range(2 * count)], b"v" * 100
        calls: list[Callable[[int], object]] = [
            lambda i: db.kv.put(keys[i], value),
            lambda i: db.kv.get(keys[i]),
            lambda i: db.sql("INSERT INTO item VALUES (?, ?)", (i, "name")),
            lambda i: db.sql("SELECT name FROM item WHERE id = ?", (i,)).fetchall(),
        ]
        for call in calls:
            for first in (0, count):  # the first round warms up
                for i in range(first, first + count):
                    call(i)
                os.getppid()


def main(count: int) -> None:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(
            [
                "valgrind",
                "-q",
                "--tool=callgrind",
                "--dump-before=getppid",
                "--separate-threads=yes",
                f"--callgrind-out-file={folder}/count",
                *this_script(),
                f"--count={count}",
                f"--child={folder}/db",
            ],
            check=True,
            env={**os.environ, "PYTHONHASHSEED": "0"},
        )
        for number, name in enumerate(NAMES, 1):
            total = re.findall(r"^totals: (\d+)", Path(f"{folder}/count.{2 * number}-01").read_text(), re.MULTILINE)
            print(f"{name:8}{int(total[0]) / count:8.0f}")


if __name__ == "__main__":
    parser = Parser(__doc__, tiny="--count 10")
    parser.add_argument("--count", type=int, default=3000, help="of each call")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    options = parser.parse_args()
    work(options.child, options.count) if options.child else main(options.count)
