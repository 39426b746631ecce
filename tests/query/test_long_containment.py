"""Containment of long jsonb arrays, whose time may grow as the product of their lengths."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.query.errors import StatementTimeout

pytestmark = pytest.mark.slow
ARRAYS = (
    "(SELECT jsonb_agg(jsonb_build_array(g, 0)) a, jsonb_agg(jsonb_build_array(g)) b FROM generate_series(1, 6000) g)"
)


def test_long_arrays_are_compared_or_stopped(db: phantomdb.Database) -> None:
    assert list(db.sql(f"SELECT a @> a, a @> (a || '[-1]') FROM {ARRAYS} x")) == [(True, False)]
    db.sql("SET statement_timeout = 500")
    with pytest.raises(StatementTimeout):
        list(db.sql(f"SELECT b <@ a FROM {ARRAYS} x"))
