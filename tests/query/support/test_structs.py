"""Records as msgspec's structs: what dataclasses' functions, equality, hashing and copying make of them."""

from __future__ import annotations

import copy
import dataclasses
import pprint
from importlib import import_module
from typing import Any

import pytest
from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog.objects import Schema
from phantomdb.query.planning.known_fields import Field
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.tables.constraints import Departure, Reference
from phantomdb.query.values import BOOL, TEXT, Composite, Enumeration, Type

OFFERED = [
    "query.types",
    "query.plans.plan",
    "query.functions.registry",
    "query.catalog.objects",
    "query.catalog.constraints",
    "query.catalog.definition",
    "frontends.graphql.limits",
]


@pytest.mark.parametrize("module", OFFERED)
def test_offered_classes_have_the_fields_of_dataclasses(module: str) -> None:
    kinds = [
        kind
        for name, kind in vars(import_module(f"phantomdb.{module}")).items()
        if isinstance(kind, type)
        and issubclass(kind, Struct)
        and name[0] != "_"
        and kind.__module__ == f"phantomdb.{module}"
    ]
    assert kinds
    for kind in kinds:
        assert tuple(item.name for item in dataclasses.fields(kind)) == kind.__struct_fields__


def test_functions_of_dataclasses_accept_a_public_struct() -> None:
    key = plan.SortKey(plan.Parameter(BOOL, 3))
    assert dataclasses.replace(key, nulls_first=True) == plan.SortKey(key.expression, False, True)
    assert dataclasses.asdict(key)["expression"]["type"]["kind"] is BOOL.kind
    assert [item.default for item in dataclasses.fields(key)] == [dataclasses.MISSING, False, False]
    assert pprint.pformat(key, width=20).startswith("SortKey(expression=Parameter(")
    assert dataclasses.is_dataclass(Schema)
    with pytest.raises(TypeError):
        dataclasses.replace(key, unknown=1)


@pytest.mark.parametrize(
    ("one", "description", "difference"),
    [
        (TEXT, {"name": "varchar"}, {"composite": Composite(1, 2, "c", (), ())}),
        (Type(TEXT.kind, element=TEXT), {"element": replace(TEXT, name="name")}, {"element": BOOL}),
        (Enumeration(1, 2, "e"), {"comment": "x"}, {"labels": ("a",)}),
        (Composite(1, 2, "c", (), ()), {"comment": "x"}, {"types": (TEXT,)}),
        (plan.Column(TEXT, 1), {"name": "x"}, {"type": BOOL}),
        (plan.Column(TEXT, 1), {"type": replace(TEXT, name="name")}, {"id": 2}),
        (Field("a", TEXT), {"count": 5}, {"fields": (Field("b", TEXT),)}),
        (Departure(1, "k", b"a", (), None, Reference), {"values": ([],), "became": ([],)}, {"parent_key": b"b"}),
    ],
)
def test_equality_ignores_descriptions(one: Struct, description: dict[str, Any], difference: dict[str, Any]) -> None:
    same, other = replace(one, **description), replace(one, **difference)
    assert (one == same, one != same, hash(one) == hash(same)) == (True, False, True)
    assert (one == other, one != other) == (False, True)
    assert (one == 1, one != 1) == (False, True)


def test_copies_of_a_plan_node_are_equal_and_replace_recomputes_facts() -> None:
    call = plan.Call(BOOL, "not", (plan.Column(BOOL, 1, "a"),))
    assert facts(call).columns == {1}
    assert facts(replace(call, arguments=(plan.Column(BOOL, 2),))).columns == {2}
    for again in (copy.copy(call), copy.deepcopy(call)):
        assert repr(again) == repr(call)
        assert again in {call}


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("leaf", "around"),
    [
        (plan.TRUE, lambda part: plan.Call(BOOL, "not", (part,))),
        (plan.Values((), ()), lambda part: plan.Filter(part, plan.TRUE)),
    ],
    ids=["expression", "node"],
)
def test_a_very_deep_plan_raises_and_is_freed(leaf: plan.Part, around: Any) -> None:
    one = other = leaf
    for _ in range(200_000):
        one, other = around(one), around(other)
    for attempt in (hash, repr, other.__eq__):
        with pytest.raises(RecursionError):
            attempt(one)
