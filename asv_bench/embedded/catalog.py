"""What a question about one table costs between the statements of a migration, in a small and in a large catalog.

    python -m asv_bench.embedded.catalog [--tables 1000]

The table has milliseconds of processor time, with planning: the least of five tries, each after an ALTER TABLE.
"""

from __future__ import annotations

import time

import phantomdb
from asv_bench.support.options import Parser

FEW = 10
QUESTIONS = {
    "columns": "SELECT * FROM information_schema.columns WHERE table_name = 't1'",
    "indexes": """SELECT pg_get_indexdef(indexrelid) FROM pg_index LEFT JOIN pg_class c ON c.oid = indrelid
        WHERE relname = 't1'""",
    "constraints": "SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 't1'::regclass",
    "sequences": "SELECT objid::regclass FROM pg_depend WHERE refobjid = 't1'::regclass AND deptype = 'a'",
    "all tables": "SELECT relname FROM pg_class WHERE relkind = 'r'",
}


def costs_among(tables: int) -> dict[str, float]:
    with phantomdb.open(":memory:") as db:
        for number in range(tables):
            db.sql(f"CREATE TABLE t{number} (id serial PRIMARY KEY, a text UNIQUE, b int CHECK (b > 0), c date)")

        def cost(question: str) -> float:
            db.sql("ALTER TABLE t2 ADD d int; ALTER TABLE t2 DROP d")
            before = time.process_time()
            db.sql(question).fetchall()
            return 1000 * (time.process_time() - before)

        return {name: min(cost(question) for _ in range(5)) for name, question in QUESTIONS.items()}


def main() -> None:
    parser = Parser(__doc__, tiny="--tables 20")
    parser.add_argument("--tables", type=int, default=1000)
    tables = parser.parse_args().tables
    few, many = costs_among(FEW), costs_among(tables)
    print(f"| | {FEW} tables | {tables:,} tables |\n|---|---|---|")
    for name in QUESTIONS:
        print(f"| {name} | {few[name]:.1f} | {many[name]:.1f} |")


if __name__ == "__main__":
    main()
