"""A definition that names a relation by a constant keeps meaning that relation, as in PostgreSQL.

    DEFAULT 'R' || nextval('receipt')           is stored with nextval('shop.receipt'), for any search path
    ALTER SCHEMA shop RENAME TO store           makes it nextval('store.receipt')

A name that is computed or cast from a text, as nextval('receipt'::text), is left to the search path of each caller.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog, relation_named
from phantomdb.core.catalog.dependencies import with_parts_replaced
from phantomdb.core.catalog.kinds.dependencies import BY_NAME, mentions
from phantomdb.core.catalog.objects import CatalogObject, SchemaObject, StoredExpression, TriggerStep, View
from phantomdb.core.catalog.relation_names import relation_texts, with_relation_texts
from phantomdb.core.functions.text.quoting import quote_ident
from phantomdb.core.support.pattern import pattern
from phantomdb.frontends.sql.syntax.parse import Statement, names_of, nodes_in

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_OF_SEQUENCES = ("nextval", "currval", "setval")
_MAY_HAVE_CONSTANTS = pattern(f"(?i)regclass|{'|'.join(_OF_SEQUENCES)}")


def relation_constant(node: pg.Node) -> pg.A_Const | None:
    """Returns the constant by which a cast or a call names a relation."""
    if (cast := node.get("TypeCast")) and names_of(cast["typeName"]["names"])[-1] == "regclass":
        argument = cast["arg"]
    elif (call := node.get("FuncCall")) and names_of(call["funcname"])[-1] in _OF_SEQUENCES and "args" in call:
        argument = call["args"][0]
    else:
        return None
    return argument["A_Const"] if "sval" in argument.get("A_Const", ()) else None


def with_relations_qualified(
    before: Catalog, after: Catalog, statement: Statement, search_path: Sequence[str]
) -> Catalog:
    """Returns the catalog after a definition, in which the constants of that statement have their schemas."""
    nodes = nodes_in(statement.node) if _MAY_HAVE_CONSTANTS.search(statement.text) else ()
    texts = {constant["sval"].get("sval", "") for constant in map(relation_constant, nodes) if constant}
    for item in list(map(after.get, after.objects.differences(before.objects))) if texts else ():
        if isinstance(item, SchemaObject):
            names = {text: _whole_name(after, one) for text, one in _relations(after, item, texts, search_path)}
            after = _with_names(after, item, names)
    return after


def with_relations_renamed(before: Catalog, after: Catalog, search_path: Sequence[str]) -> Catalog:
    """Returns the catalog after RENAME or SET SCHEMA, in which constants have the new names of their relations."""
    items = list(after.objects.values())
    for item, numbers in zip(items, mentions(after, items), strict=True):
        if BY_NAME in numbers and isinstance(item, SchemaObject):
            names = {
                text: name
                for text, old in _relations(before, item, relation_texts(item), search_path)
                if isinstance(new := after.get(old.id), SchemaObject)
                and (name := _whole_name(after, new)) != _whole_name(before, old)
            }
            after = _with_names(after, item, names)
    return after


def _relations(
    catalog: Catalog, user: SchemaObject, texts: Iterable[str], search_path: Sequence[str]
) -> Iterator[tuple[str, SchemaObject]]:
    database = catalog.schema_by_id(user.schema).database
    return ((text, found) for text in texts if (found := relation_named(catalog, database, search_path, text)))


def _whole_name(catalog: Catalog, relation: SchemaObject) -> str:
    return f"{quote_ident(catalog.schema_by_id(relation.schema).name)}.{quote_ident(relation.name)}"


def _with_names(catalog: Catalog, item: CatalogObject, names: Mapping[str, str]) -> Catalog:
    """Replaces constants in the plans of an object. The bodies of the functions that it calls keep theirs."""

    def replacement(part: Struct) -> Struct | None:
        if isinstance(part, View) and (query := with_relation_texts(part.query, names)) is not part.query:
            defaults, triggers = with_parts_replaced((part.defaults, part.triggers), replacement)
            return replace(part, query=query, defaults=defaults, triggers=triggers)
        if isinstance(part, StoredExpression) and (own := names.keys() & relation_texts(part.with_calls or part.bound)):
            return part.changed(partial(with_relation_texts, names={text: names[text] for text in own}))
        return part if isinstance(part, StoredExpression | TriggerStep) else None

    after = with_parts_replaced(item, replacement) if names else item
    return catalog if after is item else catalog.with_object(after)
