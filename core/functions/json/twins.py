"""Which function of jsonb stands for which function of json.

Earlier releases took json for jsonb. Their plans in the catalog call the functions of json with documents, and a
cluster that still has such nodes can store no other plans.
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.plans import plan
from phantomdb.core.values import Kind

_OF_A_VALUE = """array_elements array_elements_text array_length each each_text extract_path extract_path_text
    object_keys strip_nulls typeof""".split()
_OF_ANYTHING = ("agg", "build_array", "build_object", "object", "object_agg")

READERS = {f"json_{name}": f"jsonb_{name}" for name in _OF_A_VALUE}  # their first argument is json
WRITERS = {  # their result is json
    **{f"json_{name}": f"jsonb_{name}" for name in _OF_ANYTHING},
    **dict.fromkeys(("to_json", "array_to_json", "row_to_json"), "to_jsonb"),
}

Calling = plan.Call | plan.AggregateCall | plan.TableFunction


def with_twin(call: Calling) -> Calling:
    """Returns a stored call with the function of jsonb, if it has a document where a function of json has a text."""
    if call.name in READERS and call.arguments and call.arguments[0].type.kind is Kind.JSON:
        return replace(call, name=READERS[call.name])
    if call.name in WRITERS and not isinstance(call, plan.TableFunction) and call.type.kind is Kind.JSON:
        arguments = call.arguments[:1] if call.name == "array_to_json" else call.arguments
        return replace(call, name=WRITERS[call.name], arguments=arguments)
    return call
