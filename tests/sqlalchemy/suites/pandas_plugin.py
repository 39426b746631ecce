"""pandas' tests of SQL with PhantomDB in the place of PostgreSQL: what test_suites.py runs them with.

They ask SQLAlchemy for the address of a server; here it gives a database in memory.
"""

from __future__ import annotations

import sys
from typing import Any

import sqlalchemy

import phantomdb.dbapi

sys.modules["psycopg2"] = phantomdb.dbapi  # the tests run where it is installed
_create_engine = sqlalchemy.create_engine


def create_engine(url: Any, *arguments: Any, **options: Any) -> sqlalchemy.Engine:
    if str(url).startswith("postgresql+psycopg2"):
        url = "phantomdb:///:memory:"
    return _create_engine(url, *arguments, **options)


sqlalchemy.create_engine = create_engine
