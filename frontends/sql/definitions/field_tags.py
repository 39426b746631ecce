"""A new foreign key, function or column of a view takes no name from a field that GraphQL's clients already use.

    issue(author_id -> person)                               Person.issue is the list of a person's issues
    ALTER TABLE person ADD issue_id int REFERENCES issue     it still is, and the key gets the comment "@name issue2"

The name stands in a comment, so dumps keep it. A dump adds its foreign keys last and in another order, so a key on
columns that exist gets no comment: a restored database would have other names than its original.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial

from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import ForeignKey, Function, Table, View
from phantomdb.core.catalog.references import relations
from phantomdb.core.frontends import frontend
from phantomdb.frontends.sql.definitions.namesakes import letters

Tagger = Callable[[str, Catalog], Catalog]  # gives a new field that name
_ENDING = r"(?:connection|aggregate|groups|by.+|via.+)?"


def with_fields_tagged(
    start: Catalog, before: Catalog, after: Catalog, database: str, notice: Callable[[str], None]
) -> Catalog:
    """Names the new fields of one step that would take the name of an old one. Its statement began with `start`."""
    if not (taggers := list(_taggers(start, before, after))):
        return after
    taken_in = partial(frontend("graphql").taken_fields, before, database=database)
    taken: list[str] = taken_in(after)
    for tag in filter(None, taggers):
        for name in taken:
            if len(left := taken_in(tagged := tag(f"{name}2", after))) < len(taken):
                notice(f'GraphQL has a field "{name}", so the new one is "{name}2", by a tag in its comment')
                after, taken = tagged, left
                break
    if taken:
        notice(f'the field "{taken[0]}" of GraphQL has a new meaning; for the old one, give the new field a @name')
    return after


def _taggers(start: Catalog, before: Catalog, after: Catalog) -> Iterator[Tagger | None]:
    """One for each new field that may take a name; None if it cannot be named."""
    for number, item in after.objects.items():
        if (old := before.get(number)) is item:
            continue
        if isinstance(item, Function) and old is None and _owner_of(item) is not None:
            yield partial(_tag_function, number)
        elif isinstance(item, View) and isinstance(old, View):
            added = range(len(old.column_names), len(item.column_names))
            yield from (partial(_tag_view_column, number, position + 1) for position in added)
        elif isinstance(item, Table):
            keys = old.foreign_keys if isinstance(old, Table) else ()
            columns = first.columns if isinstance(first := start.get(number), Table) else ()
            for key in item.foreign_keys:
                if any(key.name == one.name for one in keys) or not _may_take_name(before, item, key):
                    continue
                if {column.id for column in columns}.issuperset(key.columns):
                    yield None
                else:
                    yield from (partial(_tag_key, number, key.name, tag) for tag in ("name", "reverseName"))


def _owner_of(function: Function) -> int | None:
    """The id of the table or view whose row it takes first."""
    row = function.parameters[0].type.composite if function.parameters else None
    return None if row is None else row.id


def _may_take_name(catalog: Catalog, table: Table, key: ForeignKey) -> bool:
    """A cheap filter, since GraphQL takes long to load and to name all fields."""
    stem = letters(table.column_by_id(key.columns[0]).name).removesuffix("id")
    for number, wanted in ((table.id, stem), (key.target, letters(table.name))):
        if not isinstance(owner := catalog.get(number), Table):
            continue
        referring = [one.table for one in relations(catalog, owner) if one.target.id == number]
        names = [one.name for one in referring if one.id != table.id or number == table.id]
        for item in catalog.objects.values():
            if isinstance(item, Function) and _owner_of(item) == number:
                return True
            if isinstance(item, View):
                names.append(item.name)
        if (
            re.search(r".via.|object$", wanted)
            or any("@" in one.comment or any("@" in key.comment for key in one.foreign_keys) for one in referring)
            or any(
                wanted.startswith(name) and re.fullmatch(_ENDING, wanted[len(name) :]) for name in map(letters, names)
            )
        ):
            return True
    return False


def _with_tag(comment: str, tag: str, name: str) -> str:
    return f"{comment}\n@{tag} {name}".lstrip("\n")


def _tag_function(number: int, name: str, catalog: Catalog) -> Catalog:
    function = catalog.objects[number]
    assert isinstance(function, Function)
    return catalog.with_object(replace(function, comment=_with_tag(function.comment, "name", name)))


def _tag_view_column(number: int, position: int, name: str, catalog: Catalog) -> Catalog:
    view = catalog.objects[number]
    assert isinstance(view, View)
    return catalog.with_object(replace(view, column_comments=(*view.column_comments, (position, f"@name {name}"))))


def _tag_key(number: int, key: str, tag: str, name: str, catalog: Catalog) -> Catalog:
    table = catalog.table(number)
    keys = [
        replace(one, comment=_with_tag(one.comment, tag, name)) if one.name == key else one
        for one in table.foreign_keys
    ]
    return catalog.with_object(replace(table, foreign_keys=tuple(keys)))
