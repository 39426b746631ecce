"""A Type has one name, whichever way it was made: today's, an earlier release's, from the catalog or from a client."""

from __future__ import annotations

import copy
import dataclasses

import pytest
from msgspec import msgpack

import phantomdb
from phantomdb.query.catalog import codec
from phantomdb.query.types import registry
from phantomdb.query.values import BIGINT, OID, TEXT, VARCHAR, Enumeration, Kind, Type, char, varchar

LABELLED = [
    ("text", {}),
    ("varchar", {"length": 3}),
    ("varchar", {"alias": "varchar"}),
    ("bpchar", {"length": 3, "is_padded": True}),
    ("name", {"length": 63, "alias": "name"}),
    ("typeof", {"alias": "regtype"}),
    ("regtype", {"form": "regtype"}),
    ("bit", {"length": 3, "form": "bit"}),
]


@pytest.mark.parametrize(("name", "labels"), LABELLED)
def test_released_labels_are_a_name_and_are_stored_as_they_were(name: str, labels: dict[str, object]) -> None:
    type_ = Type(Kind.TEXT, **labels)
    assert type_.name == type_.data_type.name == name
    assert {label: getattr(type_, label) for label in labels} == labels
    stored = codec.encode(type_)
    assert msgpack.decode(stored) == ["Type", {"kind": ["Kind", Kind.TEXT], **labels}]
    for same in (codec.decode(stored, Type), copy.deepcopy(type_), dataclasses.replace(type_)):
        assert (same, same.name) == (type_, name)


def test_every_declared_type_has_the_name_of_its_data_type() -> None:
    declarable = [definition for definition in registry.all_types() if definition.is_declarable]
    assert [definition.declare().name for definition in declarable] == [definition.name for definition in declarable]
    assert Type(Kind.TEXT, enumeration=Enumeration(1, 2, "mood")).name == "enum"


def test_released_programs_change_a_type_by_its_labels() -> None:
    assert dataclasses.replace(TEXT, length=3).name == "varchar"
    assert dataclasses.replace(varchar(3), is_padded=True) == char(3)
    assert dataclasses.replace(TEXT, form="inet").name == "inet"


def test_the_members_of_a_family_are_equal() -> None:
    assert len({TEXT, VARCHAR, OID, BIGINT}) == 2
    assert len({TEXT, varchar(3), char(3), Type(Kind.TEXT, name="inet")}) == 4


def test_void_is_still_taken_for_a_text() -> None:
    with phantomdb.open(":memory:") as db:
        assert db.sql("SELECT length(pg_sleep(0)), pg_typeof(pg_sleep(0))").fetchall() == [(0, "void")]
