"""Stems are a stored format: another version of the stemmer gives some words other lexemes, which searches then miss.

A table that holds stems records the version. When that is not today's, its generated columns and indexes are computed
again (formats.py), and other columns are aligned with the texts of their rows (query/library/tables/restemming.py).
Where that fails they are marked, and not searched until the user has computed them again and confirmed it by REINDEX
TABLE. An index for text search also records the version in its own `key_formats`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import cast

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import changed_part
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.objects import Column, Index, Table
from phantomdb.query.errors import NotInThatState
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support.library_contents import has_library, service
from phantomdb.query.values import Type

STEMS = 0  # stands for a table's stems among the ids of its keys


def todays_stemmer() -> str:
    """The value of Table.stemmer for today's stems. It is empty for those of PyStemmer 3.1, up to 0.4.0."""
    return cast("Callable[[], str]", service("stemmer version"))()


def _has_lexemes(type_: Type) -> bool:
    inner = type_.innermost
    return (
        inner.name in ("tsvector", "tsquery")
        if inner.composite is None
        else any(map(_has_lexemes, inner.composite.types))
    )


def _may_stem(definition: object) -> bool:
    """Whether a definition has a call that takes or gives lexemes, or looks a word up in a dictionary."""
    return any(
        isinstance(part, plan.Call)
        and (part.operation is Operation.LEXIZE or any(_has_lexemes(value.type) for value in (part, *part.arguments)))
        for part in parts(definition)
    )


def written_columns(table: Table) -> list[Column]:
    """The columns whose lexemes a program or trigger writes."""
    return [column for column in table.columns if column.generated is None and _has_lexemes(column.type)]


def generated_columns(table: Table) -> list[Column]:
    return [column for column in table.columns if column.generated is not None and _may_stem(column.generated)]


def stemming_indexes(table: Table) -> list[Index]:
    """The indexes that depend on the stemmer in a way that their own formats do not record."""
    return [
        index
        for index in table.indexes
        if _may_stem((index.predicate, *[part.expression for part in index.columns if index.structure != "text"]))
    ]


def holds_stems(table: Table) -> bool:
    return bool(written_columns(table) or generated_columns(table) or stemming_indexes(table))


def has_outdated_stems(table: Table) -> bool:
    """Without the library nothing makes stems or searches them, so they stay as they are."""
    return holds_stems(table) and has_library() and table.stemmer != todays_stemmer()


def with_stemmer(table: Table, old: Table | None) -> Table:
    """A changed table, with today's stemmer if it has held no stems before."""
    if holds_stems(changed_part(table, old)) and (old is None or not holds_stems(old)):
        return replace(table, stemmer=todays_stemmer())
    return table


def with_marks(table: Table, marked: Iterable[Column]) -> Table:
    """The table in which exactly these columns are marked as having other stems."""
    numbers = {column.id for column in marked}
    return replace(table, columns=tuple([replace(one, has_other_stems=one.id in numbers) for one in table.columns]))


def stems_warning(table: Table) -> str | None:
    """What the user must do about a table's stems; None if they are all today's."""
    if has_outdated_stems(table):
        return (
            f'table "{table.name}" has stems of another version of Snowball, so a search would miss some words: '
            f'upgrade all nodes, or open the database for writing, or run REINDEX TABLE "{table.name}"'
        )
    if marked := [column.name for column in written_columns(table) if column.has_other_stems]:
        return f'{other_stems(table.name, marked)}, then run REINDEX TABLE "{table.name}"'
    return None


def mismatch_warnings(objects: Iterable[object]) -> Iterator[str]:
    """A warning for each table whose stems this process would not make, as on a node with another stemmer than the
    leader's."""
    outdated = (item for item in objects if isinstance(item, Table) and has_outdated_stems(item))
    return filter(None, map(stems_warning, outdated))


def _stale_columns(table: Table) -> set[int]:
    """The ids of the columns whose lexemes may be those of another stemmer."""
    if has_outdated_stems(table):
        return {column.id for column in (*written_columns(table), *generated_columns(table))}
    return {column.id for column in table.columns if column.has_other_stems}


def require_todays_stems(relation: object, columns: Iterable[int]) -> None:
    """Raises NotInThatState if a search in these columns of a table may miss words."""
    if isinstance(relation, Table) and not _stale_columns(relation).isdisjoint(columns):
        raise NotInThatState(str(stems_warning(relation)), table=relation.name)


def require_searchable(tables: Iterable[Table], tree: object) -> None:
    """Raises NotInThatState if a plan may match a query with stored lexemes of another stemmer."""
    for table in tables:
        if not (stale := _stale_columns(table)):
            continue
        sound = {
            scanned.column.id
            for scan in walk(tree)
            if isinstance(scan, plan.Scan)
            for scanned in scan.columns
            if scan.table != table.id or scanned.source not in stale
        }
        matches = [
            part for part in walk(tree) if isinstance(part, plan.Call) and part.operation is Operation.TEXT_MATCH
        ]
        operands = [part for match in matches for part in walk(match) if isinstance(part, plan.Column)]
        if any(_has_lexemes(column.type) and column.id not in sound for column in operands):
            require_todays_stems(table, stale)


def other_stems(table: str, columns: Iterable[str]) -> str:
    named = ", ".join([f'"{table}"."{column}"' for column in columns])
    return f"{named} may have other stems, which a search would miss: compute the values again from their texts"
