"""Stored texts follow when an object, a column or the label of an enumeration is renamed."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.columns import column_named
from phantomdb.core.catalog.dependencies import parts as parts_of
from phantomdb.core.catalog.dependencies import with_parts_replaced
from phantomdb.core.catalog.enumerations import LabelRenaming
from phantomdb.core.catalog.kinds.dependencies import mentions
from phantomdb.core.catalog.objects import (
    CatalogObject,
    Domain,
    Function,
    SchemaObject,
    Sequence,
    StoredExpression,
    Table,
    Trigger,
    View,
)
from phantomdb.core.catalog.policies import with_conditions
from phantomdb.core.catalog.system.definitions import expressions_of
from phantomdb.core.catalog.system.expressions import string_text
from phantomdb.core.catalog.system.lookup import operator_text, type_text, with_schema
from phantomdb.core.errors.statements import SyntaxFailure
from phantomdb.core.functions.text.quoting import quote_ident
from phantomdb.core.plans import plan
from phantomdb.core.values import Type
from phantomdb.frontends.sql.stored_texts.columns import with_old_columns
from phantomdb.frontends.sql.stored_texts.names import Edit, StoredText, bound_query, relation_edits
from phantomdb.frontends.sql.stored_texts.resolving import qualified
from phantomdb.frontends.sql.syntax.parse import Statement, names_of, nodes_in


def with_new_names(before: Catalog, after: Catalog) -> Catalog:
    """Returns the catalog after RENAME or SET SCHEMA, in which the texts of views and expressions have the
    new names of the objects."""

    def whole_name(catalog: Catalog, item: SchemaObject) -> str:
        now = catalog.get(item.id)
        return with_schema(catalog, now.schema, now.name) if isinstance(now, SchemaObject) else ""

    def renamed(owner: SchemaObject, written: str, sees_table: bool = False) -> str:
        if not may_change(written):
            return written
        try:
            text = StoredText(before, owner, written)
        except SyntaxFailure:  # another frontend has stored it, in its own language
            return written
        edits = [(*span, whole_name(after, item)) for span, item in text.others() if item.name in changed]
        edits += [(*span, operator_text(after, item)) for span, item in text.operators()]
        relations = list(text.relations())
        edits += [
            edit
            for node, span, item in relations
            if item.name in changed
            for edit in relation_edits(
                text, node, span, whole_name(after, item), after.objects[item.id].name != item.name
            )
        ]
        old = before.objects[owner.id].name
        if sees_table and all(node["relname"] != old or "alias" in node for node, _, _ in relations):
            edits += [
                (*text.span(node["location"], len(node["fields"]) - 1), quote_ident(owner.name))
                for node in text.columns
                if names_of(node["fields"])[-2:-1] == [old]
            ]
        return text.statement.with_replaced(set(edits))

    def may_change(written: str) -> bool:
        return any(name.lower() in written.lower() for name in changed)

    def replacement(owner: SchemaObject, sees_table: bool, part: Struct) -> Struct | None:
        if isinstance(part, Trigger):
            return replace(part, condition=part.condition and replacement(owner, False, part.condition))
        if isinstance(part, StoredExpression):
            return replace(part, text=renamed(owner, f"SELECT {part.text}", sees_table).removeprefix("SELECT "))
        if isinstance(part, View):
            return part if part.partition else replace(part, text=renamed(part, part.text))
        return part if isinstance(part, Type) else None

    touched = set(after.objects.differences(before.objects))
    moved = {
        item.id: item
        for item in before.objects.values()
        if isinstance(item, SchemaObject)
        and (item.id in touched or item.schema in touched)
        and whole_name(before, item) != whole_name(after, item)
    }
    changed = {item.name for item in moved.values()}
    for item in _possible_users(after, moved) if moved else ():
        if isinstance(item, Table | View | Domain | Function) and any(map(may_change, _texts_of(item))):
            new = with_parts_replaced(item, partial(replacement, item, isinstance(item, Table)))
            after = after if new == item else after.with_object(new)
    return after


def _possible_users(catalog: Catalog, moved: Mapping[int, SchemaObject]) -> list[CatalogObject]:
    """The objects whose texts may name one of these. A relation leaves its id in the tables that use it; a cast or an
    inlined function may leave no trace."""
    items = list(catalog.objects.values())
    if not all(isinstance(item, Table | View | Sequence) for item in moved.values()):
        return items
    return [
        item
        for item, numbers in zip(items, mentions(catalog, items), strict=True)
        if item.id in moved or isinstance(item, View) or not numbers.isdisjoint(moved)
    ]


def _texts_of(item: Table | View | Domain | Function) -> list[str]:
    """The SQL that an object stores, but for the bodies of functions."""
    holders: list[View | StoredExpression | None]
    match item:
        case Table():
            holders = [item.materialized, *expressions_of(item), *[trigger.condition for trigger in item.triggers]]
            holders += [condition for policy in item.policies for condition in (policy.using, policy.check)]
        case Domain():
            holders = [item.default, *[check.condition for check in item.checks]]
        case Function():
            holders = [parameter.default for parameter in item.parameters]
        case View():
            holders = [item]
    return [holder.text for holder in holders if holder is not None]


def with_new_label(
    renaming: LabelRenaming, catalog: Catalog, owner: CatalogObject, holder: View | StoredExpression
) -> str:
    """Returns a text of `owner` after ALTER TYPE ... RENAME VALUE. `catalog`: the one before.

    The same word may also stand for a text, or for a label of another type. So the text is bound again with NULL for
    one constant at a time: if the plan has as many labels as before, that constant stays."""
    assert isinstance(owner, SchemaObject)
    prefix = "" if isinstance(holder, View) else "SELECT "
    statement = Statement(prefix + holder.text)
    stops = {start: stop for _, start, stop in statement.tokens}

    def label_count(written: str) -> int:
        query = _probe(catalog, owner, holder, written)
        return sum(renaming.literal(part) is not part for part in parts_of(query) if isinstance(part, plan.Literal))

    edits = {
        (constant["location"], stops[constant["location"]], string_text(new))
        for node in nodes_in(statement.node)
        if "sval" in (constant := node.get("A_Const", {}))
        and (new := renaming.constant(old := constant["sval"].get("sval", ""))) != old
    }
    if edits and (count := label_count(statement.text)):
        edits = {edit for edit in edits if label_count(statement.with_replaced([(*edit[:2], "NULL")])) < count}
    return statement.with_replaced(edits).removeprefix(prefix)


def with_new_column(catalog: Catalog, table: Table, stored: StoredExpression, old: str, new: str) -> StoredExpression:
    """Returns an expression of a table after RENAME COLUMN. `catalog`: the one before.

    In a subquery of a policy the name may be that of another table's column; binding with NULL in its place tells. The
    new name may be taken there, so it comes with that of its table."""
    if not stored.text:  # derived from the bounds of a partition
        return stored
    text = StoredText(catalog, table, f"SELECT {stored.text}")
    inner = nodes_in([node["SubLink"]["subselect"] for node in text.nodes if "SubLink" in node])
    in_subqueries = {node["ColumnRef"]["location"] for node in inner if "ColumnRef" in node}

    def use_count(written: str) -> int:
        query = _probe(catalog, table, stored, f"{written}\n, {quote_ident(old)}")
        if query is None or not isinstance(query.plan, plan.Project):
            return 0
        return list(parts_of(query)).count(query.plan.items[-1].expression)

    null = f"(NULL::{type_text(catalog, column_named(table, old).type)})"
    edits, count = list[Edit](), use_count(text.statement.text) if in_subqueries else 0
    for reference in text.columns:
        *qualifier, name = names_of(reference["fields"])
        if name != old:
            continue
        span = text.span(reference["location"], len(reference["fields"]))
        if count and reference["location"] in in_subqueries:
            if not 0 < use_count(text.statement.with_replaced([(*span, null)])) < count:
                continue
            qualifier = qualifier or [table.name]
        edits.append((*span, ".".join(map(quote_ident, [*qualifier, new]))))
    return replace(stored, text=text.statement.with_replaced(edits).removeprefix("SELECT "))


def with_views_followed(before: Catalog, after: Catalog, view: int) -> Catalog:
    """Returns the catalog after a view has renamed a column, in which the texts of the views over it make up for that.
    Unlike for a table, their plans do not keep the old name."""
    for over in before.dependents(view):
        new = replace(over, text=with_old_columns(StoredText(before, over, over.text), (), after))
        stored = after.objects[over.id]
        after = after.with_object(replace(stored, materialized=new) if isinstance(stored, Table) else new)
    return after


def with_policies_followed(before: Catalog, after: Catalog, view: int) -> Catalog:
    """with_views_followed() for the policies that read the view. It may also have gained columns."""

    def followed(table: Table, stored: StoredExpression) -> StoredExpression:
        text = StoredText(before, table, f"SELECT {stored.text}")
        return replace(stored, text=with_old_columns(text, (), after).removeprefix("SELECT "))

    for table in map(after.table, {user.id for user, _ in before.policies_over(view)}):
        policies = [with_conditions(policy, partial(followed, table)) for policy in table.policies]
        after = after.with_object(replace(table, policies=tuple(policies)))
    return after


def _probe(catalog: Catalog, owner: SchemaObject, holder: View | StoredExpression, written: str) -> plan.Query | None:
    """Binds a variant of a stored text. An expression is the list of a SELECT, which gets the table as its FROM."""
    if isinstance(holder, View):
        return bound_query(catalog, qualified(catalog, holder, written, holder.query))
    source = ""
    if isinstance(owner, Table):
        table = with_schema(catalog, owner.schema, owner.name)
        is_of_trigger = any(one.condition and one.condition.text == holder.text for one in owner.triggers)
        source = f"\nFROM {table} new, {table} old" if is_of_trigger else f"\nFROM {table}"
    return bound_query(catalog, qualified(catalog, owner, written, holder) + source)
