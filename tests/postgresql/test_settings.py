"""pg_settings beside PostgreSQL's."""

from __future__ import annotations

import pytest

import phantomdb
from tests.support.postgresql.server import PostgresServer

pytestmark = pytest.mark.slow


def test_settings_have_postgresqls_types(postgresql: PostgresServer) -> None:
    text = "SELECT name, vartype FROM pg_settings"
    with postgresql.connect() as judge, phantomdb.open(":memory:") as db:
        theirs, ours = dict(judge.execute(text).fetchall()), dict(db.sql(text).fetchall())
    assert len(common := theirs.keys() & ours.keys()) > 200
    assert not {name: (theirs[name], ours[name]) for name in common if theirs[name] != ours[name]}
