"""A call that 0.2.0 has stored for json means the function of jsonb."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.catalog import codec
from phantomdb.query.plans import plan
from phantomdb.query.upgrade import upgraded
from phantomdb.query.values import BOOL, INT, JSON, JSON_AS_JSONB, JSON_TEXT, TEXT, array


def loaded(call: plan.Call) -> object:
    row = codec.encode(call)
    return upgraded(codec.decode(row, plan.Call), row)


def test_only_a_call_with_documents_is_changed() -> None:
    for type_, name in ((JSON, "jsonb_typeof"), (JSON_TEXT, "json_typeof")):
        call = plan.Call(TEXT, "json_typeof", (plan.Literal(type_, None),))
        assert loaded(call) == replace(call, name=name)


def test_calls_in_the_arguments_are_changed_too() -> None:
    numbers, yes = plan.Literal(array(INT), [1]), plan.Literal(BOOL, True)
    stored, meant = plan.Call(JSON_AS_JSONB, "array_to_json", (numbers, yes)), plan.Call(JSON, "to_jsonb", (numbers,))
    assert loaded(stored) == meant
    assert loaded(plan.Call(TEXT, "json_typeof", (stored,))) == plan.Call(TEXT, "jsonb_typeof", (meant,))
