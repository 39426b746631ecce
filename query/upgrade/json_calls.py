"""Up to 0.2.0, json was jsonb under another name. Stored plans of that time call the functions of json with documents,
and mean the functions of jsonb."""

from __future__ import annotations

from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog.dependencies import with_parts_replaced
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind

T = TypeVar("T")
_Call = plan.Call | plan.AggregateCall | plan.TableFunction

_OF_A_VALUE = """array_elements array_elements_text array_length each each_text extract_path extract_path_text
    object_keys strip_nulls typeof""".split()
_OF_ANYTHING = ("agg", "build_array", "build_object", "object", "object_agg")
_READERS = {f"json_{name}": f"jsonb_{name}" for name in _OF_A_VALUE}  # their first argument is json
_WRITERS = {  # their result is json
    **{f"json_{name}": f"jsonb_{name}" for name in _OF_ANYTHING},
    **dict.fromkeys(("to_json", "array_to_json", "row_to_json"), "to_jsonb"),
}


def with_jsonb_calls(item: T) -> T:
    def replacement(part: Struct) -> _Call | None:
        meant = _meant(part) if isinstance(part, _Call) else None
        return None if meant is None else with_jsonb_calls(meant)  # its arguments may be such calls, too

    changed: T = with_parts_replaced(item, replacement)
    return changed


def _meant(call: _Call) -> _Call | None:
    """The call of jsonb, if this one has a document where today's function of json has a text."""
    name, arguments = call.name, call.arguments
    if name in _READERS and arguments and arguments[0].type.kind is Kind.JSON:
        return replace(call, name=_READERS[name])
    if name in _WRITERS and not isinstance(call, plan.TableFunction) and call.type.kind is Kind.JSON:
        return replace(call, name=_WRITERS[name], arguments=arguments[:1] if name == "array_to_json" else arguments)
    return None
