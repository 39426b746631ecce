"""ALTER COLUMN of columns that fill themselves: ADD, SET and DROP IDENTITY, DROP EXPRESSION, DEFAULT nextval()."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.definitions.columns import IDENTITIES
from phantomdb.frontends.sql.definitions.nodes import column_of
from phantomdb.frontends.sql.definitions.sequences import SequenceOptions, altered, sequence_options
from phantomdb.frontends.sql.definitions.steps import DdlContext, Restart
from phantomdb.query.catalog import alteration
from phantomdb.query.catalog.alteration import drop_expression, drop_identity, identity_column, set_column
from phantomdb.query.catalog.catalog import Catalog, relation_named
from phantomdb.query.catalog.definition import SequenceDefinition
from phantomdb.query.catalog.objects import Column, Sequence, StoredExpression
from phantomdb.query.catalog.work import Change
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.text.quoting import quote_ident, quote_literal
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_Apply = Callable[[Catalog], Change]


def add_identity(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> _Apply:
    node = command["def"]["Constraint"]
    schema = ddl.names.catalog.schema_by_id(ddl.names.catalog.table(table).schema).name
    sequence = SequenceDefinition(**sequence_options(node.get("options", ()), schema=schema).values)
    return lambda catalog: Change(
        alteration.add_identity(catalog, table, command["name"], IDENTITIES[node["generated_when"]], sequence)
    )


def set_identity(_ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> _Apply:
    """Binds SET GENERATED, and options of the sequence. RESTART is a step of its own: restarts()."""
    when, chosen = _identity_options(command)

    def apply(catalog: Catalog) -> Change:
        column = identity_column(catalog, table, command["name"])
        if when:
            catalog = set_column(catalog, table, replace(column, identity=when))
        return Change(altered(catalog, column.sequence or 0, chosen))

    return apply


def _identity_options(command: pg.AlterTableCmd) -> tuple[str, SequenceOptions]:
    """Returns ("always", "by default" or "", the options of the sequence)."""
    items = command["def"]["List"]["items"]
    when = next(
        (chr(item["DefElem"]["arg"]["Integer"]["ival"]) for item in items if item["DefElem"]["defname"] == "generated"),
        "",
    )
    return IDENTITIES.get(when, ""), sequence_options(
        [item for item in items if item["DefElem"]["defname"] != "generated"], of_sequence=True
    )


def restarts(ddl: DdlContext, table: int, commands: list[pg.AlterTableCmd]) -> list[Restart]:
    """Returns the steps of RESTART, for columns that were identity columns before the statement."""
    steps = []
    for command in commands:
        if command["subtype"] == "AT_SetIdentity" and (chosen := _identity_options(command)[1]).is_restarted:
            column = identity_column(ddl.names.catalog, table, command["name"])
            steps.append(Restart(column.sequence or 0, chosen.restart))
    return steps


def drop_filling(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> _Apply:
    """Binds DROP IDENTITY and DROP EXPRESSION: the rows keep their values."""
    is_identity = command["subtype"] == "AT_DropIdentity"

    def is_filled(column: Column) -> bool:
        return bool(column.identity) if is_identity else column.generated is not None

    def apply(catalog: Catalog) -> Change:
        of = catalog.table(table)
        if "missing_ok" in command and not is_filled(column_of(of, command["name"])):
            kind = "an identity column" if is_identity else "a stored generated column"
            ddl.notice(f'column "{command["name"]}" of relation "{of.name}" is not {kind}, skipping')
            return Change(catalog)
        drop = drop_identity if is_identity else drop_expression
        return drop(catalog, table, command["name"])

    return apply


def next_value(catalog: Catalog, sequence: int) -> StoredExpression:
    """Returns the default of a serial column as an expression, which with_sequences() turns back."""
    of, builder = catalog.sequence(sequence), Builder()
    name = f"{quote_ident(catalog.schema_by_id(of.schema).name)}.{quote_ident(of.name)}"
    return StoredExpression(
        f"nextval({quote_literal(name)}::regclass)", builder.call("nextval", [builder.literal(name)])
    )


def with_sequences(names: Names, table: int, change: Change) -> Change:
    """Ties each column with DEFAULT nextval('name') to the sequence, as serial does. So the sequence may be renamed,
    and DROP SEQUENCE knows which column uses it."""
    of = change.catalog.table(table)
    if all(column.default is None for column in of.columns):
        return change
    names = Names(change.catalog, names.database.name, names.search_path)
    columns = tuple(
        [
            column
            if (sequence := _sequence_of(names, column)) is None
            else replace(column, default=None, sequence=sequence)
            for column in of.columns
        ]
    )
    return (
        change
        if columns == of.columns
        else change._replace(catalog=change.catalog.with_object(replace(of, columns=columns)))
    )


def _sequence_of(names: Names, column: Column) -> int | None:
    if column.default is None or column.type.kind is not Kind.INT:
        return None
    value = column.default.bound
    call = value.argument if isinstance(value, plan.Cast) else value
    if not isinstance(call, plan.Call) or call.operation is not Operation.NEXT_VALUE:
        return None
    named = call.arguments[0]
    if isinstance(named, plan.Call) and named.overload.names_relation:
        named = named.arguments[0]
    if not isinstance(named, plan.Literal):
        return None
    relation = relation_named(names.catalog, names.database.id, names.search_path, str(named.value))
    return relation.id if isinstance(relation, Sequence) else None
