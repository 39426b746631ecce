"""Which function of jsonb stands for which function of json.

Earlier releases took json for jsonb. Their plans in the catalog call the functions of json with documents, and a
cluster that still has such nodes can store no other plans.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.values import Kind, Type

_OF_A_VALUE = """array_elements array_elements_text array_length each each_text extract_path extract_path_text
    object_keys strip_nulls typeof""".split()
_OF_ANYTHING = ("agg", "build_array", "build_object", "object", "object_agg")

READERS = {f"json_{name}": f"jsonb_{name}" for name in _OF_A_VALUE}  # their first argument is json
WRITERS = {  # their result is json
    **{f"json_{name}": f"jsonb_{name}" for name in _OF_ANYTHING},
    **dict.fromkeys(("to_json", "array_to_json", "row_to_json"), "to_jsonb"),
}


def twin_of(name: str, arguments: Sequence[Type], result: Type | None) -> tuple[str, int] | None:
    """For a stored call that has a document where a function of json has a text, returns the function of jsonb, and how
    many of the arguments it takes. `result`: None for a function that gives rows."""
    if name in READERS and arguments and arguments[0].kind is Kind.JSON:
        return READERS[name], len(arguments)
    if name in WRITERS and result is not None and result.kind is Kind.JSON:
        return WRITERS[name], 1 if name == "array_to_json" else len(arguments)
    return None
