"""A server has loaded what statements need before the first of them comes."""

from __future__ import annotations

import subprocess
import sys

import pytest

PROGRAM = """
import sys
import phantomdb
from phantomdb.server.warming import warm_up

warm_up()
with phantomdb.open(":memory:") as db:
    before = set(sys.modules)
    db.sql("CREATE TABLE item (id serial PRIMARY KEY, at timestamptz DEFAULT now(), price numeric CHECK (price > 0))")
    db.sql("INSERT INTO item (price) VALUES (1) ON CONFLICT DO NOTHING")
    db.sql("SELECT to_char(at, 'YYYY'), sum(price) FROM item GROUP BY 1").fetchall()
    db.sql("SELECT typname, proname FROM pg_type JOIN pg_proc p ON p.oid = typreceive").fetchall()
    print([name for name in set(sys.modules) - before if name.startswith(("phantomdb.core", "phantomdb.frontends"))])
"""


@pytest.mark.slow
def test_statements_after_the_warm_up_load_no_module_of_the_engine() -> None:
    done = subprocess.run([sys.executable, "-W", "error", "-c", PROGRAM], capture_output=True, text=True, check=True)
    assert (done.stdout.strip(), done.stderr) == ("[]", "")
