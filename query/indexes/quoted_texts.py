"""Up to 0.3.0, `->>` and its kin kept JSON's quotes around a time, a UUID or another value that JSON lacks. Indexes and
generated columns have stored those texts.

A table that stores today's texts says so in `has_unquoted_texts`, which takes format 6. Any other is computed again
(formats.py). Until then it is written with the quotes, as older nodes write it, and its indexes serve only the searches
that the quotes cannot mislead.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import changed_part
from phantomdb.query.catalog.objects import Column, Index, IndexColumn, StoredExpression, Table
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.access import Access, Request
from phantomdb.query.indexes.key_ranges import range_access
from phantomdb.query.indexes.terms import Choice, KeyTerm
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import JSON, TEXT, Kind

QUOTED_TEXTS = -1  # stands for a table's texts among the ids of its keys
_WORD = pattern(r"(?i)(?!infinity$|s?nan$|[a-f]{24}$)[a-z_ ]*")  # no value that JSON lacks is written so
_WITHOUT_QUOTES = (Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DECIMAL, Kind.UUID)  # these could not be read with quotes
_TESTS = (Operation.EQUAL, Operation.NOT_EQUAL, Operation.IN, Operation.IS_NULL, Operation.IS_NOT_NULL)


def _is_extraction(part: object) -> bool:
    """Whether it is `->>` of jsonb, or one of its kin."""
    return (
        isinstance(part, plan.Call)
        and part.operation in (Operation.FIELD_AS_TEXT, Operation.PATH)
        and part.type.kind is Kind.TEXT
        and part.arguments[0].type.kind is Kind.JSON
    )


def _ignores_quotes(part: object) -> bool:
    """Whether it takes an extraction, and its stored results are the same without the quotes."""
    if isinstance(part, plan.Cast):
        return _is_extraction(part.argument) and (part.type.kind in _WITHOUT_QUOTES or part.type.list_type is not None)
    if not isinstance(part, plan.Call) or part.operation not in _TESTS:
        return False
    value, *others = part.arguments
    return _is_extraction(value) and all(
        isinstance(other, plan.Literal) and _WORD.fullmatch(str(other.value)) for other in others
    )


def _may_differ(stored: StoredExpression | plan.Expression | None) -> bool:
    """Whether the quotes may change the value. A user's function may extract from any document that it gets."""
    if stored is None:
        return False
    expression = stored.bound if isinstance(stored, StoredExpression) else stored
    parts = list(walk(expression))
    if facts(expression).traits & ROUTINE and any(
        isinstance(part, plan.Column) and part.type.innermost.kind in (Kind.JSON, Kind.ANY) for part in parts
    ):
        return True
    return sum(map(_is_extraction, parts)) > sum(map(_ignores_quotes, parts))


def _has_texts(index: Index) -> bool:
    def is_only_split(part: IndexColumn) -> bool:
        return _is_of_words(index, part) and _is_extraction(part.expression and part.expression.bound)

    return _may_differ(index.predicate) or any(
        _may_differ(part.expression) and not is_only_split(part) for part in index.columns
    )


def _is_of_words(index: Index, part: IndexColumn) -> bool:
    return index.structure in ("bm25", "text") or (not index.is_ordered and part.operator_class.endswith("_trgm_ops"))


def indexes_with_texts(table: Table) -> list[Index]:
    return list(filter(_has_texts, table.indexes))


def generated_columns(table: Table) -> list[Column]:
    return [column for column in table.columns if _may_differ(column.generated)]


def is_quoted(table: Table) -> bool:
    """Whether an index or generated column of the table may hold quotes."""
    return not table.has_unquoted_texts and bool(indexes_with_texts(table) or generated_columns(table))


def with_todays_texts(table: Table, old: Table | None) -> Table:
    """A changed table, marked as having no quotes if these are the first texts that it stores."""
    is_first = is_quoted(changed_part(table, old)) and (old is None or not is_quoted(old))
    return replace(table, has_unquoted_texts=True) if is_first else table


# -------------------------------------------------------------------- until a table is computed again


def as_written(stored: StoredExpression, table: Table) -> StoredExpression:
    """The expression of an index or generated column as it must be computed for this table."""
    if table.has_unquoted_texts or not _may_differ(stored):
        return stored
    return replace(stored, bound=plan.Call(stored.bound.type, "with quotes", (stored.bound,)))


def is_quoted_index(index: Index, table: Table) -> bool:
    return not table.has_unquoted_texts and _has_texts(index)


def index_as_written(index: Index, table: Table) -> Index:
    """The index with as_written() applied to its expressions."""
    if not is_quoted_index(index, table):
        return index
    parts = [replace(part, expression=part.expression and as_written(part.expression, table)) for part in index.columns]
    return replace(index, columns=tuple(parts), predicate=index.predicate and as_written(index.predicate, table))


def may_mislead(index: Index, table: Table) -> bool:
    """Whether the index's method may miss rows. Quotes are no part of a word, so searches for words do not."""
    return not table.has_unquoted_texts and (
        _may_differ(index.predicate)
        or any(_may_differ(part.expression) and not _is_of_words(index, part) for part in index.columns)
    )


def quoted_access(index: Index, request: Request, covered: Sequence[plan.Expression]) -> Access | None:
    """The access to an index that may_mislead(): it looks a text up with and without quotes, and gives no order."""
    if not index.is_ordered or _may_differ(index.predicate):
        return None
    left = [condition for condition in request.conditions if condition not in covered]
    access = range_access(replace(request, terms=list(_safe_terms(request.terms))), index, index.columns, left)
    return None if access.is_everything else replace(access, order=())


def _safe_terms(terms: Sequence[KeyTerm]) -> Iterator[KeyTerm]:
    for term in terms:
        value = term.value
        if not _may_differ(term.side):
            yield term
        elif term.operator == "=" and _is_extraction(term.side) and not (isinstance(value, Choice) and value.is_array):
            texts = value.items if isinstance(value, Choice) else (value,)
            quoted = [plan.Cast(TEXT, plan.Call(JSON, "to_jsonb", (text,))) for text in texts]
            yield replace(term, value=Choice(value.type, (*texts, *quoted)), exact=False)
