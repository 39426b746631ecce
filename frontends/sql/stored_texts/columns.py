"""Makes up for the columns that the relations of a stored text have gained or renamed since it was bound.

FROM gives the columns their old names, which leaves the rest of the text as it is:

    SELECT a FROM t     after RENAME a TO b     SELECT a FROM t t(a)
    SELECT * FROM t     after ADD COLUMN c      SELECT a, b FROM t
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import parts as parts_of
from phantomdb.core.catalog.objects import (
    CatalogObject,
    SchemaObject,
    Table,
    View,
)
from phantomdb.core.functions.text.quoting import quote_ident
from phantomdb.core.plans import plan
from phantomdb.frontends.sql.binding.scope import Stars
from phantomdb.frontends.sql.stored_texts.names import Edit, StoredText, bound_query, relation_edits
from phantomdb.frontends.sql.syntax.parse import names_of

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


class _Column(NamedTuple):
    """A column that a relation has now. `old`: its name in the text; None: it was added since."""

    name: str
    old: str | None


def has_changed_columns(text: StoredText, tree: object) -> bool:
    """Whether with_old_columns() has anything to do in the text's own catalog."""
    return any(_changed_columns(text, node, item, tree, text.catalog) for node, _, item in text.relations())


def with_old_columns(text: StoredText, tree: object, now: Catalog) -> str:
    """Returns the text with the meaning of `tree`, the plan that it was bound to, for the catalog `now`."""
    changed = [
        (node, span, item, columns)
        for node, span, item in text.relations()
        if (columns := _changed_columns(text, node, item, tree, now))
    ]
    edits: list[Edit] = []
    sees_all = False  # whether something other than a name reaches the added columns
    if any(_has_moved(item, now) or not all(old for _, old in columns) for _, _, item, columns in changed):
        edits, are_all = _star_edits(text, tree, [item for _, _, item, _ in changed])
        sees_all = not are_all or any("isNatural" in node.get("JoinExpr", ()) for node in text.nodes)
    words = {word.strip('"') if word.startswith('"') else word.lower() for word in text.statement.words()}
    words.update(old for *_, columns in changed for _, old in columns if old)
    words.update(name.strip('"') for _, _, listed in edits for name in listed.split(", "))
    for node, span, _, columns in changed:
        source = text.statement.between(*span)
        if sees_all and not all(old for _, old in columns):
            listed = ", ".join(f"{quote_ident(name)} AS {quote_ident(old)}" for name, old in columns if old)
            edits += relation_edits(text, node, span, f"(SELECT {listed} FROM {source})", True)
            continue
        shown = [old or _unused(name, words) for name, old in columns]
        if "colnames" in node.get("alias", ()) or shown != [column.name for column in columns]:
            edits += relation_edits(text, node, span, source, False, shown)
    return text.statement.with_replaced({start: (start, stop, new) for start, stop, new in reversed(edits)}.values())


def _unused(name: str, words: set[str]) -> str:
    return name if name not in words else next(other for n in count(1) if (other := f"{name}_{n}") not in words)


def _changed_columns(
    text: StoredText, node: pg.RangeVar, item: SchemaObject, tree: object, now: Catalog
) -> list[_Column]:
    """Returns the columns of an item of FROM, or none if they are as they were."""
    old, current = _old_names(text.catalog, item, tree), _names(now, now.get(item.id))
    if _has_moved(item, now):
        numbers = {name: number for number, name in _names(text.catalog, item).items()}
        current = {numbers[name]: name for name in current.values()}
    if not old or list(old.items()) == list(current.items()):
        return []
    old.update(zip(old, names_of(node.get("alias", {}).get("colnames", [])), strict=False))
    return [_Column(name, old.get(number)) for number, name in current.items()]


def _has_moved(item: SchemaObject, now: Catalog) -> bool:
    """Whether the relation was attached or detached, which gives its columns other ids and may reorder them."""
    before, after = (
        one.partition.root if isinstance(one, View) and one.partition else 0 for one in (item, now.get(item.id))
    )
    return before != after


def _table_of(catalog: Catalog, item: CatalogObject | None) -> Table | None:
    """The table that stores the columns of a relation. A partition has those of its root."""
    table = catalog.get(item.partition.root) if isinstance(item, View) and item.partition else item
    return table if isinstance(table, Table) and not table.is_flexible else None


def _names(catalog: Catalog, item: CatalogObject | None) -> dict[int, str]:
    """The names of a relation's columns, by their ids. The columns of a view keep their positions."""
    if (table := _table_of(catalog, item)) is not None:
        return {column.id: column.name for column in table.columns}
    return dict(enumerate(item.column_names)) if isinstance(item, View) else {}


def _old_names(catalog: Catalog, item: SchemaObject, tree: object) -> dict[int, str]:
    """Returns _names() as the plan has them. The views inside it were bound earlier, so of several scans the text's own
    is the one closest to the table of today."""
    current = _names(catalog, item)
    if (table := _table_of(catalog, item)) is None:
        return current
    scans = [
        {one.stored: one.column.name for one in part.columns if 0 < one.stored < table.next_column_id}
        for part in parts_of(tree)
        if isinstance(part, plan.Scan) and part.table == table.id
    ]
    return max(scans, key=lambda names: (len(names.items() & current.items()), len(names)), default={})


def _star_edits(text: StoredText, tree: object, changed: Sequence[SchemaObject]) -> tuple[list[Edit], bool]:
    """Returns the edits that list what each `*` stood for, and whether none is left. The binder tells that, in a
    catalog whose tables have their old columns."""
    places = [node["ResTarget"]["val"] for node in text.nodes if "ResTarget" in node]
    places += [part for node in text.nodes for part in node.get("RowExpr", {}).get("args", ())]
    written = [one for place in places if (one := place.get("ColumnRef")) and "A_Star" in one["fields"][-1]]
    if not written:
        return [], True
    then, stars = text.catalog, Stars()
    for item in changed:
        old = _old_names(text.catalog, item, tree)
        if isinstance(item, Table):
            columns = tuple([replace(column, name=old[column.id]) for column in item.columns if column.id in old])
            then = then.with_object(replace(item, columns=columns))
        elif isinstance(item, View) and item.partition:
            return [], False
    bound_query(then, text.statement.text, stars)
    edits = [
        (
            *text.span(star["location"], len(star["fields"])),
            ", ".join(".".join(map(quote_ident, path)) for path in paths),
        )
        for star in written
        if (paths := stars.get(star["location"])) and len(set(paths)) == len(paths)
    ]
    return edits, len(edits) == len(written)
