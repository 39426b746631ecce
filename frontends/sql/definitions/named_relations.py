"""A definition that names a relation, type or function by a constant keeps meaning it, as in PostgreSQL.

    DEFAULT 'R' || nextval('receipt')           is stored with nextval('shop.receipt'), for any search path
    ALTER SCHEMA shop RENAME TO store           makes it nextval('store.receipt')

A name that is computed or cast from a text, as nextval('receipt'::text), is left to the search path of each caller.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.resolving.printer import body_text
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query import context
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.catalog import Catalog, relation_named
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.kinds.dependencies import BY_NAME, mentioning
from phantomdb.query.catalog.objects import CatalogObject, Function, SchemaObject, StoredExpression, View
from phantomdb.query.catalog.relation_names import named_by, with_constants
from phantomdb.query.catalog.resolved import Expansion, ObjectConstant, Piece
from phantomdb.query.catalog.resolved.holders import Holder, holders, with_holders
from phantomdb.query.errors import QueryError
from phantomdb.query.functions.text.quoting import parse_ident, quote_ident
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import OID, TEXT

if TYPE_CHECKING:
    from phantomdb.frontends.sql.system.members import IndexEntry
    from phantomdb.frontends.sql.system.objects import Directory

_NAME = pattern(r'(?s)((?:"[^"]*"|[^"(\[])*)(.*)')  # and the brackets after it


def object_named(
    catalog: Catalog, database: int, search_path: Sequence[str], kind: str, text: str
) -> tuple[SchemaObject, str] | None:
    """Returns the user's object that a constant of a type such as regclass names, and the text after its name."""
    if kind == "regclass":
        relation = relation_named(catalog, database, search_path, text)
        return None if relation is None else (relation, "")
    if kind == "regconfig":
        own = catalog.find_configuration(database, search_path, text)
        return None if own is None else (own, "")
    from phantomdb.frontends.sql.system import lookup  # few definitions have such a constant

    name = catalog.objects[database].name
    now = replace(context.current(), catalog=catalog, database=name, search_path=tuple(search_path))
    with context.use(now), suppress(QueryError):  # then it fails when it runs
        number = compile_expression(plan.Call(OID, kind, (plan.Literal(TEXT, text),)), {}, EvaluationContext())(())
        found = lookup.user_type(catalog, number) if kind == "regtype" else lookup.function(number)
        if found is not None and (match := _NAME.match(text)) and parse_ident(match[1])[-1] == found.name:
            return found, match[2]
    return None


def _directory(catalog: Catalog, user: SchemaObject) -> Directory:
    from phantomdb.frontends.sql.system.objects import directory  # few definitions name an index

    return directory(catalog, catalog.objects[catalog.database_of(user)].name)


def _index_named(catalog: Catalog, user: SchemaObject, search_path: Sequence[str], text: str) -> IndexEntry | None:
    """Returns the index that a constant of the type regclass names. It is no object of the catalog, but of a table."""
    with suppress(QueryError):  # then it fails when it runs
        *schemas, name = parse_ident(text)
        directory = _directory(catalog, user)
        entries = [entry for entry in directory.select(directory.owners(name)).indexes if entry.index.name == name]
        by_schema = {catalog.schema_by_id(entry.table.schema).name: entry for entry in entries}
        return next(filter(None, map(by_schema.get, schemas[-1:] or search_path)), None)
    return None


def _with_indexes(before: Catalog, after: Catalog, user: SchemaObject, search_path: Sequence[str]) -> Catalog:
    """Gives the constants of an object that name indexes of `before` the whole names that these have in `after`."""
    names: dict[tuple[str, str], str] = {}

    def followed(piece: str | Piece) -> str | Piece:
        if not isinstance(piece, ObjectConstant) or (piece.object and not piece.index):
            return piece
        text = ".".join(map(quote_ident, (piece.path[0], piece.index))) if piece.index else piece.path[-1]
        old = _index_named(before, user, search_path, text)
        if old is None or (new := _directory(after, user).index(old.oid)) is None:
            return piece if piece.index else piece.written
        path = after.schema_by_id(new.table.schema).name, new.table.name
        names["regclass", text] = f"{quote_ident(path[0])}.{quote_ident(new.index.name)}"
        return replace(piece, object=new.table.id, path=path, index=new.index.name)

    def changed(holder: Holder) -> Holder:
        new = _with_pieces(holder, followed)
        return replace(new, text=body_text(after, new)) if new is not holder and isinstance(new, Function) else new

    item = with_holders(old_item := after.objects[user.id], changed)
    return after if item is old_item else _with_names(after.with_object(item), item, names)


def with_relations_qualified(
    before: Catalog, after: Catalog, statement: Statement, search_path: Sequence[str]
) -> Catalog:
    """Returns the catalog after a definition, in whose plans the constants of that statement have their schemas."""
    for item in list(map(after.get, after.objects.differences(before.objects))) if "'" in statement.text else ():
        if not isinstance(item, SchemaObject):
            continue
        if (completed := with_holders(item, partial(_with_new_relations, after, item, search_path))) is not item:
            item, after = completed, after.with_object(completed)
        pieces = [piece for holder in holders(item) for piece in parts(holder.resolved)]
        own = [one for one in pieces if isinstance(one, ObjectConstant | Expansion) and one.written in statement.text]
        meant = {one.object for one in parts(tuple(own)) if isinstance(one, ObjectConstant)}
        if meant:
            found = _constants(after, item, search_path)
            names = {key: _whole_name(after, one) + rest for key, one, rest in found if one.id in meant}
            after = _with_names(after, item, names)
        if 0 in meant:
            after = _with_indexes(after, after, item, search_path)
    return after


def _with_new_relations(catalog: Catalog, user: SchemaObject, search_path: Sequence[str], holder: Holder) -> Holder:
    """Resolves the constants that named nothing before the statement, such as the sequence of its own serial column."""

    def completed(piece: str | Piece) -> str | Piece:
        if not isinstance(piece, ObjectConstant) or piece.object:
            return piece
        schema = catalog.schema_by_id(user.schema)
        if (found := relation_named(catalog, schema.database, search_path, piece.path[-1])) is None:
            return piece
        return replace(piece, object=found.id, path=(catalog.schema_by_id(found.schema).name, found.name))

    return _with_pieces(holder, completed)


def _with_pieces(holder: Holder, change: Callable[[str | Piece], str | Piece]) -> Holder:
    if holder.resolved is None or (pieces := tuple(map(change, holder.resolved.pieces))) == holder.resolved.pieces:
        return holder
    return replace(holder, resolved=replace(holder.resolved, pieces=pieces))


def with_relations_renamed(before: Catalog, after: Catalog, search_path: Sequence[str]) -> Catalog:
    """Returns the catalog after RENAME or SET SCHEMA, in whose plans constants have the new names of their objects."""
    for item in mentioning(after, [BY_NAME]):
        if isinstance(item, SchemaObject):
            names = {
                key: name + rest
                for key, old, rest in _constants(before, item, search_path)
                if isinstance(new := after.get(old.id), SchemaObject)
                and (name := _whole_name(after, new)) != _whole_name(before, old)
            }
            after = _with_indexes(before, _with_names(after, item, names), item, ())
    return after


def _constants(
    catalog: Catalog, user: SchemaObject, search_path: Sequence[str]
) -> Iterator[tuple[tuple[str, str], SchemaObject, str]]:
    database = catalog.schema_by_id(user.schema).database
    for key in set(filter(None, map(named_by, parts(user)))):
        if found := object_named(catalog, database, search_path, *key):
            yield key, *found


def _whole_name(catalog: Catalog, item: SchemaObject) -> str:
    return f"{quote_ident(catalog.schema_by_id(item.schema).name)}.{quote_ident(item.name)}"


def _with_names(catalog: Catalog, item: CatalogObject, names: Mapping[tuple[str, str], str]) -> Catalog:
    """Replaces constants in the plans of an object. An inlined body that was written in quotes keeps its own."""

    def changed(holder: Holder) -> Holder:
        if isinstance(holder, StoredExpression):
            nodes = list(parts(holder.with_calls or holder.bound))
            written, called = set(map(named_by, nodes)), [catalog.get(plan.called_routine(one) or 0) for one in nodes]
            has_resolved_body = any(isinstance(one, Function) and one.resolved for one in called)
            own = {key: name for key, name in names.items() if key in written or has_resolved_body}
            return holder.changed(partial(with_constants, names=own))
        return replace(holder, query=with_constants(holder.query, names)) if isinstance(holder, View) else holder

    after = with_holders(item, changed) if names else item
    return catalog if after == item else catalog.with_object(after)
