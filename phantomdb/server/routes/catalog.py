"""GET /catalog: the tables, collections and views, for tools that display them or build queries."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import GroupUnavailable
from phantomdb.frontends.sql.system.definitions import index_definition, predicate_of, trigger_definition
from phantomdb.frontends.sql.system.written import default_of, index_part
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Database, Policy, Schema, Table, View
from phantomdb.query.catalog.references import path_of
from phantomdb.query.engine.counts import row_count
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.indexes.searchable import Searchable
from phantomdb.query.values.json_outputs import encode
from phantomdb.server.routes.databases import TARGET
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.operations import JSON, Call, HttpOperation

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session


class CatalogColumn(msgspec.Struct, omit_defaults=True):
    """A column, or a known field of a collection. `type` and `default` are SQL text."""

    name: str
    type: str
    nullable: bool = True
    default: str | None = None
    generated: str | None = None
    identity: bool = False
    comment: str = ""


class CatalogIndex(msgspec.Struct, omit_defaults=True):
    """`parts`: names of columns, paths or expressions. `descending`: the positions of such parts, from 0.
    `constraint`: it is dropped as one. `where`: SQL text."""

    name: str
    parts: list[str]
    definition: str
    unique: bool = False
    state: str = "public"
    constraint: bool = False
    method: str = "btree"
    where: str | None = None
    descending: list[int] = []


class CatalogSearch(msgspec.Struct):
    """What an index offers to search. `expression`: SQL over `columns`. `ranking`: `<@>` for a text, `ts_rank` for a
    tsvector, or the operator of a distance. `configuration`: of text search, if the index names one."""

    columns: list[str]
    expression: str
    ranking: str
    configuration: str | None


class Reference(msgspec.Struct):
    """From `columns` to `target_columns` of `target`."""

    name: str
    columns: list[str]
    target_schema: str
    target: str
    target_columns: list[str]


class Rule(msgspec.Struct):
    """`definition`: what follows the name in the SQL that creates it."""

    name: str
    definition: str


class CatalogPolicy(Rule):
    """`using` and `check` are SQL text."""

    command: str
    roles: list[str]
    using: str | None
    check: str | None
    restrictive: bool


class Relation(msgspec.Struct):
    """A table, a collection or a view. `row_estimate`: None for a view, and while a group with its rows is down."""

    kind: Literal["table", "collection", "view"]
    schema: str
    name: str
    columns: list[CatalogColumn]
    primary_key: list[str] = []
    indexes: list[CatalogIndex] = []
    references: list[Reference] = []
    row_estimate: int | None = None
    comment: str = ""
    checks: list[Rule] = []
    triggers: list[Rule] = []
    policies: list[CatalogPolicy] = []
    row_security: bool = False
    searches: list[CatalogSearch] = []


class CatalogDatabase(msgspec.Struct):
    name: str
    relations: list[Relation]


class CatalogVersion(msgspec.Struct):
    """`version`: a text that changes with every definition."""

    version: str


class CatalogAnswer(CatalogVersion):
    databases: list[CatalogDatabase]


async def get(call: Call[None]) -> Response:
    only_own = TARGET.get().is_named
    text = await call.service.run(call.request, lambda session: encode(described(session, only_own=only_own)))
    return Response(text, media_type=JSON)


async def get_version(call: Call[None]) -> Response:
    version = await call.service.run(call.request, lambda session: str(session.catalog.version))
    return Response(encode(CatalogVersion(version)), media_type=JSON)


def described(session: Session, *, only_own: bool = False) -> CatalogAnswer:
    """All databases, or only that of the session."""
    catalog = session.catalog
    databases = [one for one in catalog.databases() if not only_own or one.name == session.name]
    return CatalogAnswer(str(catalog.version), [_database(session, catalog, database) for database in databases])


def _database(session: Session, catalog: Catalog, database: Database) -> CatalogDatabase:
    relations: list[Relation] = []
    rights = session.identity.limited_rights(catalog)
    for schema in catalog.schemas(database.id):
        relations += [
            _view(schema, item) if isinstance(item, View) else _table(session, catalog, schema, item)
            for item in catalog.relations(schema.id)
            if isinstance(item, Table | View)
            and (rights is None or (rights.may_use(item) and rights.may_any("select", item)))
        ]
    return CatalogDatabase(database.name, relations)


def _view(schema: Schema, view: View) -> Relation:
    columns = [
        CatalogColumn(name, str(type_)) for name, type_ in zip(view.column_names, view.column_types, strict=True)
    ]
    return Relation("view", schema.name, view.name, columns)


def _table(session: Session, catalog: Catalog, schema: Schema, table: Table) -> Relation:
    def names(of: Table, numbers: tuple[int, ...]) -> list[str]:
        return [of.column_by_id(number).name for number in numbers]

    columns = (
        [CatalogColumn(field.name, str(field.type), not field.is_required) for field in session.known_fields(table)]
        if table.is_flexible
        else [
            CatalogColumn(
                column.name,
                str(column.type),
                column.is_nullable,
                default_of(catalog, column),
                None if column.generated is None else column.generated.text,
                bool(column.identity),
                column.comment,
            )
            for column in table.columns
        ]
    )
    indexes = [
        CatalogIndex(
            index.name,
            [index_part(catalog, table, part) for part in index.columns],
            index_definition(catalog, table, index),
            index.is_unique,
            index.state.value,
            index.is_constraint,
            index.method,
            None if (predicate := predicate_of(index)) is None else predicate.text,
            [at for at, part in enumerate(index.columns) if part.is_descending],
        )
        for index in table.indexes
    ]
    references = [
        Reference(
            relation.name,
            [".".join(map(str, path_of(table, path))) for path in relation.places],
            catalog.schema_by_id(relation.target.schema).name,
            relation.target.name,
            [".".join(map(str, path_of(relation.target, path))) for path in relation.target_places],
        )
        for relation in catalog.relations_from(table)
    ]
    return Relation(
        "collection" if table.is_flexible else "table",
        schema.name,
        table.name,
        columns,
        [] if table.has_hidden_key else names(table, table.primary_key),
        indexes,
        references,
        _row_estimate(session, catalog, table),
        table.comment,
        [Rule(check.name, f"CHECK ({check.condition.text})") for check in table.checks],
        [
            Rule(
                trigger.name,
                trigger_definition(catalog, table, trigger, is_pretty=True).removeprefix(
                    f"CREATE {'CONSTRAINT ' * trigger.is_constraint}TRIGGER {quote_ident(trigger.name)} "
                )
                + ("" if trigger.is_enabled else " -- disabled"),
            )
            for trigger in table.triggers
        ],
        list(map(_policy, table.policies)),
        table.has_row_security,
        [
            CatalogSearch(
                names(table, item.columns), index_part(catalog, table, item.part), item.ranking, item.configuration
            )
            for item in Searchable.all_of(table)
        ],
    )


def _row_estimate(session: Session, catalog: Catalog, table: Table) -> int | None:
    rights = session.identity.limited_rights(catalog)
    try:
        return row_count(session.engine, table) if rights is None or rights.sees_all(table) else None
    except GroupUnavailable:
        return None


def _policy(policy: Policy) -> CatalogPolicy:
    return CatalogPolicy(
        policy.name,
        " ".join(
            filter(
                None,
                [
                    "AS RESTRICTIVE" if policy.is_restrictive else "",
                    f"FOR {policy.command.upper()} TO {', '.join(map(quote_ident, policy.roles))}",
                    "" if policy.using is None else f"USING ({policy.using.text})",
                    "" if policy.check is None else f"WITH CHECK ({policy.check.text})",
                ],
            )
        ),
        policy.command,
        list(policy.roles),
        None if policy.using is None else policy.using.text,
        None if policy.check is None else policy.check.text,
        policy.is_restrictive,
    )


OPERATIONS = (
    HttpOperation(
        "GET",
        "/catalog",
        get,
        "Tables, collections and views, with columns, keys and indexes",
        Traits(effect="none", reads_nearest=True),
        answer=CatalogAnswer,
    ),
    HttpOperation(
        "GET",
        "/catalog/version",
        get_version,
        "Whether DDL has changed the catalog",
        Traits(effect="none", reads_nearest=True),
        answer=CatalogVersion,
    ),
)
