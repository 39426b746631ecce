"""Small requests in process, as the admin and as a user under a policy: processor time, the best of some rounds.

python -m asv_bench.graphql.small_requests [--rounds 9]

To compare two commits, run it with each on PYTHONPATH.
"""

from __future__ import annotations

import itertools
import time

import phantomdb
from asv_bench.support.options import Parser
from phantomdb.core.storage.filesystems import MemoryFileSystem

SETUP = """
CREATE TABLE orders (id integer PRIMARY KEY, owner integer NOT NULL, state text, total integer);
CREATE TABLE line (id integer PRIMARY KEY, order_id integer NOT NULL REFERENCES orders, amount integer);
CREATE INDEX ON line (order_id);
INSERT INTO orders SELECT n, 7, 'open', 0 FROM generate_series(1, 100) n;
CREATE ROLE member;
GRANT ALL ON orders, line TO member;
ALTER TABLE orders ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON orders USING (owner = (current_setting('request.jwt.claims')::jsonb ->> 'sub')::integer);
"""
REQUESTS = {  # $old is the key of a row, $new has not been used, and NEW is that number in the text
    "a row by its key": "query ($old: Int!) { ordersById(id: $old) { id state total } }",
    "an update by key": "mutation ($old: Int!) { updateOrdersById(id: $old, inc: {total: 1}) { id total } }",
    "a nested insert": """mutation ($new: Int!) {
        insertOrders(rows: {id: $new, owner: 7, line: [{id: $new, amount: 1}]}) { id line { amount } } }""",
    "an upsert": 'mutation ($old: Int!) { upsertOrders(rows: {id: $old, owner: 7, state: "sent"}) { id } }',
    "an empty function": "mutation ($old: Int!, $new: Int!) { accept(first: $old, second: $new) }",
    "a new text": "query ($old: Int!) { orders(where: {id: {eq: $old}}) { id aNEW: state line { amount } } }",
}
RUNS = 50  # of a round
app = phantomdb.App()


@app.mutation(roles=["member"])
def accept(context: phantomdb.Context, first: int, second: int) -> bool:
    return True


def main() -> None:
    arguments = Parser(__doc__, tiny="--rounds 1")
    arguments.add_argument("--rounds", type=int, default=9)
    rounds, numbers = arguments.parse_args().rounds, itertools.count(1000)
    print(f"{'microseconds':20} {'admin':>8} {'user':>8}")
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", app=app) as db:
        db.sql(SETUP)
        sessions = db.session(), db.session(role="member", claims={"sub": "7"})
        for name, text in REQUESTS.items():
            best = [float("inf")] * len(sessions)
            for _, (index, session) in itertools.product(range(rounds), enumerate(sessions)):
                execute, began = session.frontend("graphql").execute, time.thread_time()
                for new in itertools.islice(numbers, RUNS):
                    execute(text.replace("NEW", str(new)), {"old": new % 100 + 1, "new": new}).raise_for_errors()
                best[index] = min(best[index], (time.thread_time() - began) / RUNS * 1e6)
            print(f"{name:20} {best[0]:8.0f} {best[1]:8.0f}")


if __name__ == "__main__":
    main()
