"""Options that belong to the data stay as they were last named; budgets follow a container's limits."""

from __future__ import annotations

from pathlib import Path

import pytest

from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.core.storage.options import STORED, Options
from phantomdb.core.storage.repair import repair
from phantomdb.core.storage.store import Store
from phantomdb.core.support import machine

MIB = 1 << 20
NAMED = {
    "block_bytes": 1024,
    "compression": "none",
    "value_threshold_bytes": 100,
    "value_file_bytes": MIB,
    "table_bytes": MIB,
    "level_ratio": 4,
    "level_count": 12,
    "retention_s": 86400,
    "consumer_lag_bytes": MIB,
    "sweep_interval_s": 0,
}


def stored(folder: Path, **options: object) -> dict[str, object]:
    with Store.open(folder, Options(**options)) as db:
        assert db.stats()["options"] == {name: getattr(db.options, name) for name in STORED}
        return dict(db.stats()["options"])


def test_named_options_stay_until_they_are_named_again(tmp_path: Path) -> None:
    assert stored(tmp_path, **NAMED) == NAMED
    assert stored(tmp_path) == stored(tmp_path, durability="none") == NAMED
    assert stored(tmp_path, retention_s=60.0) == stored(tmp_path) == NAMED | {"retention_s": 60}  # the default


def test_a_database_whose_options_nobody_named_has_no_file_for_them(tmp_path: Path) -> None:
    assert stored(tmp_path) == {name: getattr(Options(), name) for name in STORED}
    assert not (tmp_path / "OPTIONS").exists()


def test_compaction_without_options_keeps_the_history(tmp_path: Path) -> None:
    with Store.open(tmp_path, Options(retention_s=86400)) as db:
        db.kv.put(b"price", b"10")
        then = db.now()
        db.kv.put(b"price", b"99")
    with Store.open(tmp_path) as db:
        db.compact()
        assert db.stats()["oldest_readable_ts"] < then - (3600_000 << 18)
        assert db.snapshot(then).get(b"price") == b"10"


def test_a_reader_stores_nothing(tmp_path: Path) -> None:
    stored(tmp_path, retention_s=500)
    assert stored(tmp_path, read_only=True)["retention_s"] == 500
    assert stored(tmp_path, read_only=True, retention_s=7)["retention_s"] == 7
    assert stored(tmp_path)["retention_s"] == 500


def test_levels_that_were_added_are_there_at_the_next_opening(tmp_path: Path) -> None:
    stored(tmp_path)
    with Store.open(tmp_path, Options(level_count=12)) as db:
        db.kv.put(b"a", b"1")
        db.compact()
    with pytest.raises(InvalidArgument, match="level_count must be at least 12"):
        stored(tmp_path, level_count=7, retention_s=1)
    assert stored(tmp_path)["retention_s"] == 60  # a refused opening stores nothing
    (tmp_path / "OPTIONS").unlink()  # as an earlier release has left it
    with Store.open(tmp_path) as db:
        assert (db.options.level_count, db.kv.get(b"a")) == (12, b"1")


def test_a_damaged_options_file_is_named_and_repair_resets_it(tmp_path: Path) -> None:
    stored(tmp_path, retention_s=86400)
    file = tmp_path / "OPTIONS"
    file.write_bytes(file.read_bytes().replace(b"86400", b"16400"))
    with pytest.raises(CorruptionError, match="OPTIONS"):
        Store.open(tmp_path)
    assert [report.name for report in repair(tmp_path).files] == ["OPTIONS"]
    assert stored(tmp_path)["retention_s"] == 60


@pytest.mark.parametrize(
    ("own", "files"),
    [
        ("0::/pods/a", {"pods/a/memory.max": "max", "pods/memory.max": 512 * MIB, "pods/a/cpu.max": "50000 100000"}),
        (
            "4:memory:/task/container\n2:cpu:/",
            {
                "memory/memory.limit_in_bytes": (1 << 63) - 4096,
                "memory/memory.stat": f"rss 4096\nhierarchical_memory_limit {512 * MIB}",
                "cpu/cpu.cfs_quota_us": 100000,
                "cpu/cpu.cfs_period_us": 100000,
            },
        ),
        ("0::/not/mounted", {"memory.max": 512 * MIB, "memory.high": "max", "cpu.max": "100000 100000"}),
        (
            "4:memory:/a\n2:cpu,cpuacct:/a\n0::/",
            {
                "memory/a/memory.limit_in_bytes": 512 * MIB,
                "memory/memory.limit_in_bytes": (1 << 63) - 4096,
                "cpu/a/cpu.cfs_quota_us": 100000,
                "cpu/a/cpu.cfs_period_us": 100000,
                "cpu/cpu.cfs_quota_us": -1,
                "cpu/cpu.cfs_period_us": 100000,
            },
        ),
    ],
)
def test_default_budgets_follow_cgroup_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, own: str, files: dict[str, object]
) -> None:
    for name, content in {"own": own, **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{content}\n")
    monkeypatch.setattr(machine, "OWN_GROUPS", str(tmp_path / "own"))
    monkeypatch.setattr(machine, "GROUPS", str(tmp_path))
    assert (machine.memory_bytes(), machine.processor_count()) == (512 * MIB, 1)
    with Store.open(":memory:") as db:
        budgets = [
            db.options.memtable_bytes,
            db.options.block_cache_bytes,
            db.options.column_cache_bytes,
            db.options.query_memory_bytes,
        ]
        assert 250 * MIB < sum(budgets) <= 256 * MIB
    with Store.open(":memory:", Options(block_cache_bytes=256 * MIB)) as db:
        assert db.options.block_cache_bytes == 256 * MIB


def test_much_memory_leaves_the_budgets_as_declared() -> None:
    assert Options().resolved({}, 8 << 30) == Options()
