"""Tables as of an earlier moment."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone

import pytest

import phantomdb
from phantomdb.query.errors import UndefinedTable

pytestmark = pytest.mark.variants("sharded")

Opener = Callable[..., phantomdb.Database]


@pytest.mark.slow
def test_a_moment_parts_what_came_before_from_what_came_after(opened: Opener) -> None:
    """However near: without a pause there are several in a millisecond."""
    db = opened(retention_s=3600)
    db.sql("CREATE TABLE item (id integer PRIMARY KEY, n integer)")
    db.sql("INSERT INTO item VALUES (1, -1)")
    moments = []
    for number in range(100):
        with db.transaction() as txn:
            txn.kv.put(b"a", b"%d" % number)
            txn.sql("UPDATE item SET n = ?", (number,))
        moments.append(datetime.now(UTC))
    for number, moment in enumerate(moments):
        with db.kv.snapshot(moment) as snapshot:
            assert snapshot.get(b"a") == b"%d" % number
        for text in (moment.isoformat(), moment.astimezone(timezone(timedelta(hours=5))).isoformat(" ")):
            assert db.sql(f"SELECT n FROM item AS OF SYSTEM TIME '{text}'").scalar() == number
        found = db.graphql(f'{{ itemById(id: 1, asOf: "{moment.isoformat()}") {{ n }} }}')
        assert found.data == {"itemById": {"n": number}}


def test_a_table_is_unknown_before_its_creation(opened: Opener) -> None:
    db = opened(retention_s=3600)
    db.kv.put(b"a", b"1")
    moment = datetime.now(UTC).isoformat()
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    with pytest.raises(UndefinedTable, match='"item" does not exist'):
        db.sql(f"SELECT * FROM item AS OF SYSTEM TIME '{moment}'")
    [error] = db.graphql(f'{{ item(limit: 1, asOf: "{moment}") {{ id }} }}').errors
    assert (error["message"], error["extensions"]["code"]) == (
        'relation "item" did not exist at that time',
        "undefined_table",
    )


def entries(db: phantomdb.Database) -> int:
    return sum(level["entries"] for level in db.stats()["levels"])
