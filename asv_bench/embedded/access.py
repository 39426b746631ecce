"""What rights and policies cost: statements per second in one thread, embedded.

    python -m asv_bench.embedded.access [--seconds 1]

The table has 10,000 rows of 100 owners. "admin" names the owner in its statements; "policy" leaves that to
`owner = claim`. With --admin only the first column is measured, which any release can run.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable
from itertools import cycle
from typing import Any

import phantomdb
from asv_bench.support.options import Parser

ROWS, OWNERS = 10_000, 100
OWN = range(7, ROWS, OWNERS)
TABLE = """CREATE TABLE {0} (id int PRIMARY KEY, owner text NOT NULL, title text); CREATE INDEX ON {0} (owner, id);
    INSERT INTO {0} SELECT n, 'user' || n % 100, 'title ' || n FROM generate_series(0, 9999) n"""
RULES = """CREATE ROLE member; GRANT ALL ON note, guarded TO member; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON guarded USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')"""
STATEMENTS = {  # each without a policy, and what gives the same under it
    "read by key": ("SELECT title FROM note WHERE id = ?", "SELECT title FROM guarded WHERE id = ?"),
    "20 own rows": (
        "SELECT title FROM note WHERE owner = 'user7' AND id >= ? ORDER BY id LIMIT 20",
        "SELECT title FROM guarded WHERE id >= ? ORDER BY id LIMIT 20",
    ),
    "update by key": ("UPDATE note SET title = 'new' WHERE id = ?", "UPDATE guarded SET title = 'new' WHERE id = ?"),
}


def rates_of(calls: list[Callable[[int], object]], seconds: float) -> list[float]:
    """For each call the best of many short turns, since the machine may have other work."""
    keys, best, end = cycle(OWN), [0.0] * len(calls), time.monotonic() + seconds
    while time.monotonic() < end:
        for place, call in enumerate(calls):
            start = time.perf_counter()
            for _ in range(200):
                call(next(keys))
            best[place] = max(best[place], 200 / (time.perf_counter() - start))
    return best


def statement(session: Any, text: str) -> Callable[[int], object]:
    return lambda key: session.sql(text, (key,)).fetchall()


def main() -> None:
    parser = Parser(__doc__, tiny="--seconds 0.05")
    parser.add_argument("--seconds", type=float, default=1.0)
    parser.add_argument("--admin", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, phantomdb.open(f"{folder}/db", durability="none") as db:
        db.sql(TABLE.format("note"))
        if not options.admin:
            db.sql(f"{TABLE.format('guarded')}; {RULES}")
            member = db.session(role="member", claims={"sub": "user7"})
        print(f"{'':16}{'admin':>12}" + f"{'grant':>12}{'policy':>12}{'policy/admin':>14}" * (not options.admin))
        for name, (plain, guarded) in STATEMENTS.items():
            calls = [statement(db, plain)] + (
                [] if options.admin else [statement(member, plain), statement(member, guarded)]
            )
            rates = rates_of(calls, options.seconds)
            print(
                f"{name:16}"
                + "".join(f"{one:12,.0f}" for one in rates)
                + f"{rates[-1] / rates[0]:14.2f}" * (not options.admin)
            )


if __name__ == "__main__":
    main()
