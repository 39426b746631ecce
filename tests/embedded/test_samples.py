"""Databases that released versions wrote open whole: tests/samples has one of each format."""

from __future__ import annotations

import datetime
import tarfile
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import pytest
from bson import ObjectId

import phantomdb
from phantomdb.cluster.log import State
from phantomdb.cluster.store_log import StoreLog
from tests.support.paths import TESTS

SAMPLES = sorted((TESTS / "samples").glob("format-*.tar.xz"))


@pytest.mark.slow
@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: sample.name.partition(".")[0])
def test_a_released_database_opens_whole(sample: Path, tmp_path: Path) -> None:
    unpack(sample, tmp_path)
    for _ in range(2):  # as it was written, and as it is written back
        with phantomdb.open(tmp_path / "db") as db:
            assert db.verify()["rows"] == 73
            check_rows(db)
            check_documents(db)
            assert [key for key, _ in db.kv.scan()] == [b"key%d" % number for number in range(10) if number != 3]
            db.flush()
            db.compact()
    with phantomdb.open(tmp_path / "db") as db:
        with pytest.raises(phantomdb.PhantomError, match="sale_customer_fkey"):
            db.sql("INSERT INTO shop.sale (customer, price) VALUES (9, 5)")
        with pytest.raises(phantomdb.PhantomError, match="sale_price_check"):
            db.sql("INSERT INTO shop.sale (customer, price) VALUES (2, 0)")
        assert db.sql("INSERT INTO shop.sale (customer, price) VALUES (2, 5) RETURNING total, id > 60").fetchall() == [
            (Decimal("10.00"), True)
        ]
        assert db.sql("SELECT nextval('shop.ticket') > 100").scalar() is True


def test_policies_and_partitions_of_a_released_database_still_apply(tmp_path: Path) -> None:
    unpack(SAMPLES[2], tmp_path)
    with phantomdb.open(tmp_path / "db") as db:
        member = db.session(role="member", claims={"sub": "Grace"})
        assert member.sql("SELECT id FROM shop.customer").fetchall() == [(2,)]
        assert db.sql("INSERT INTO day VALUES (1); TABLE early").fetchall() == [(1,)]


def test_a_released_node_opens_with_its_raft_state_and_rows(tmp_path: Path) -> None:
    """Format 2 is that of replicated databases."""
    unpack(SAMPLES[1], tmp_path)
    with phantomdb.open(tmp_path / "db", replicated=True) as db:
        log = StoreLog(db.store)
        assert log.state() == State(3, 1)
        assert [(section.term, section.members.voters) for section in log.sections()] == [(0, ()), (3, (1,))]
        log.commit(log.last)
        assert db.verify()["rows"] == 73
        check_rows(db)


def test_stored_operators_rights_and_storage_parameters_still_apply(tmp_path: Path) -> None:
    unpack(TESTS / "samples" / "definitions-format-5.tar.xz", tmp_path)
    with phantomdb.open(tmp_path / "db") as db:
        db.verify()
        assert db.sql("SELECT id, id <+> 10 FROM odd").fetchall() == [(1, 11)]
        with pytest.raises(phantomdb.PhantomError, match="depend"):
            db.sql("DROP OPERATOR ## (NONE, int)")
        assert db.sql("SELECT relname, unnest(reloptions) FROM pg_class ORDER BY 2").fetchall() == [
            (name, f"fillfactor={number}")
            for number, name in enumerate(["item_pkey", "item", "by_size", "rest", "part"], 61)
        ]
        assert db.sql("SELECT obj_description('part'::regclass)").scalar() == "own"
        assert db.sql("SELECT relacl[2:] FROM pg_class WHERE relname = 'item'").scalar() == [
            "boss=r*/phantomdb",
            "clerk=r/boss",
        ]
        routines = "SELECT procost, prorows, proargmodes FROM pg_proc WHERE proname IN ('first_item', 'twice')"
        assert sorted(db.sql(routines)) == [(7, 1, None), (100, 0, ["i", "o"])]
        db.sql("CREATE TABLE later (a int)")
        db.session(role="boss").sql("""CREATE ROLE second; ALTER ROLE clerk LOGIN; GRANT team TO clerk;
            GRANT INSERT ON later TO team""")
        clerk = db.session(role="clerk")
        clerk.sql("INSERT INTO later SELECT id FROM item")
        db.sql("REVOKE SELECT ON item FROM boss CASCADE")
        with pytest.raises(phantomdb.PhantomError, match="permission denied"):
            clerk.sql("TABLE item")


def unpack(sample: Path, folder: Path) -> None:
    with tarfile.open(sample) as archive:
        archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))


def check_rows(db: phantomdb.Database) -> None:
    day = datetime.date
    assert db.sql("SELECT * FROM shop.customer ORDER BY id").fetchall() == [
        (1, "Ada", day(1901, 1, 2), "Europe/Berlin", 5),
        (2, "Grace", day(1902, 1, 2), "Europe/Berlin", 9),
        (3, "Zoë", day(1903, 1, 2), "Europe/Berlin", 5),
    ]
    assert db.sql("SELECT count(*), sum(total), sum(length(photo)), sum(part) FROM shop.sale").fetchall() == [
        (50, Decimal("2600.00"), 2147, 318.75)
    ]
    assert db.sql("""SELECT id, customer, at, tags, more, took::text, code FROM shop.sale
                     WHERE lower(code::text) LIKE '%06'""").fetchall() == [
        (
            6,
            1,
            datetime.datetime(2026, 1, 1, 6, tzinfo=datetime.UTC),
            ["a", None, "6"],
            {"n": [6, None, {"deep": True}]},
            "6 days 00:00:01",
            UUID(int=6),
        )
    ]
    assert db.sql("SELECT * FROM shop.best ORDER BY name").fetchall() == [
        ("Ada", Decimal("416.00")),
        ("Grace", Decimal("433.50")),
        ("Zoë", Decimal("450.50")),
    ]
    in_all_formats = "schemaname = 'shop' AND indexname NOT LIKE 'typed%'"
    assert db.sql(f"SELECT indexname FROM pg_indexes WHERE {in_all_formats} ORDER BY 1").fetchall() == [
        ("by_code",),
        ("by_day",),
        ("customer_name_key",),
        ("customer_pkey",),
        ("sale_pkey",),
    ]


def check_documents(db: phantomdb.Database) -> None:
    note = db.collection("note")
    assert note.count_documents({}) == 20 and note.find_one({"_id": 4}) is None
    assert list(note.find({"kind": "z"})) == [
        {"_id": 3, "kind": "z", "at": datetime.datetime(2026, 1, 1), "tags": ["x", 3]}
    ]
    assert note.find_one({"kind": 5}) == {"_id": ObjectId("0123456789abcdef01234567"), "kind": 5, "sub": {"a": 1.5}}
    assert note.index_information()["kind_1"]["key"] == [("kind", 1)]
