"""What the engine makes of a machine's clock that was ahead and is put right."""

from __future__ import annotations

from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store


def test_retention_does_not_trust_the_machines_clock() -> None:
    """Whatever the machine's clock says."""
    with Store.open(":memory:", Options(retention_s=3600)) as db:
        db.kv.put(b"a", b"1")
        timestamp = db.now()
        db.kv.put(b"a", b"2")
        assert db.control.collectable(3_600_000, 0)[1] < timestamp
        assert db.control.collectable(3_600_000, timestamp)[1] == timestamp
