"""Writes docs/reference/document-operators.md from frontends/document: `python docs/make_documents.py`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from phantomdb.frontends.document.expressions import compiler as expressions
from phantomdb.frontends.document.filters import compiler as filters
from phantomdb.frontends.document.filters import json_schema
from phantomdb.frontends.document.stages import accumulators, windows
from phantomdb.frontends.document.stages import compiler as stages
from phantomdb.frontends.document.updates import operators

PAGE = Path(__file__).parent / "reference" / "document-operators.md"
INTRODUCTION = """# Operators of documents

Made by `python docs/make_documents.py`. These are MongoDB's operators and stages, for use with
[documents](../data/documents.md). One that is not supported raises an error that names it. See also the
[differences from MongoDB](mongodb-differences.md).
"""

FAMILIES = {
    "logic": "boolean, comparison, conditional, literal, variables",
    "numbers": "arithmetic, bits, trigonometry",
    "strings": "strings",
    "arrays": "arrays, sets",
    "objects": "objects",
    "dates": "dates",
    "types": "types, sizes, timestamps",
    "accumulators": "accumulators as expressions",
}


def row(title: str, names: Iterable[str], missing: Iterable[str] = ()) -> str:
    shown = " ".join(f"`{name}`" for name in sorted(names))
    return f"| {title} | {shown} | {' '.join(f'`{name}`' for name in sorted(missing))} |"


def rows() -> Iterator[str]:
    yield row("query operators", filters.FILTER_OPERATORS, filters.UNSUPPORTED_FILTER_OPERATORS)
    yield row("update operators", operators.UPDATE_OPERATORS)
    yield row(
        "in updates", ["$", "$[]", "$[name]", "arrayFilters", "pipelines", "$each", "$slice", "$sort", "$position"]
    )
    yield row("projections", ["$", "$elemMatch", "$slice", "$meta", "expressions"])
    yield row("stages", [*stages.STAGES, *stages.SEARCHES, stages.STATISTICS], stages.UNSUPPORTED)
    yield row("accumulators", accumulators.ACCUMULATORS, accumulators.UNSUPPORTED_ACCUMULATORS)
    yield row("window functions, beside accumulators", windows.WINDOW_FUNCTIONS, windows.UNSUPPORTED_WINDOW_FUNCTIONS)
    for family, title in FAMILIES.items():
        yield row(
            f"expressions: {title}",
            [operator.name for operator in expressions.OPERATORS.values() if operator.family == family],
        )
    yield row("other expressions", [], expressions.UNSUPPORTED)
    yield row("keywords of $jsonSchema", json_schema.SCHEMA_KEYWORDS, json_schema.UNSUPPORTED_SCHEMA_KEYWORDS)


def page() -> str:
    table = "\n".join(["| | supported | not supported |", "|---|---|---|", *rows()])
    return f"{INTRODUCTION}\n{table}\n"


if __name__ == "__main__":
    PAGE.write_text(page(), "utf-8")
