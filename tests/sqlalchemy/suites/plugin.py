"""SQLAlchemy's pytest plugin with our dialect: test_suites.py runs the tests of SQLAlchemy and Alembic with it.
What their plugin does for PostgreSQL is done here as well.

It changes how all tests of a run are collected, so they run in a process of their own.
"""

from __future__ import annotations

import pytest
from sqlalchemy.dialects import registry
from sqlalchemy.dialects.postgresql import provision as of_postgresql
from sqlalchemy.testing import provision

for _name, _module, _dialect in (
    ("phantomdb", "sqlalchemy", "PhantomDialect"),
    ("phantomdb.phantomdb", "sqlalchemy", "PhantomDialect"),
    ("phantomdb.asyncio", "sqlalchemy.awaited", "AsyncPhantomDialect"),
):
    registry.register(_name, f"phantomdb.{_module}", _dialect)
for _name in (
    "drop_all_schema_objects_post_tables",
    "set_default_schema_on_connection",
    "temp_table_keyword_args",
    "upsert",
):
    _known = getattr(provision, _name).fns
    _known["phantomdb"] = _known["postgresql"]
pytest.register_assert_rewrite("sqlalchemy.testing.assertions")

from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: E402, F403

__all__ = ["of_postgresql"]  # importing it has filled `provision`
