"""Names of relations: which table, view or virtual table a statement means, and which it has used."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.frontends.sql.binding.collections import CollectionFields
from phantomdb.frontends.sql.syntax import hints
from phantomdb.frontends.sql.syntax.parse import names_of, path_in
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.extensions import ALWAYS_THERE, schemas_of_extensions
from phantomdb.query.catalog.kinds import TYPE_CLASSES
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    TEMPORARY_SCHEMA,
    Domain,
    Function,
    PipelineView,
    Schema,
    SchemaObject,
    Table,
    View,
)
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.errors import (
    FeatureNotSupported,
    InsufficientPrivilege,
    NotInThatState,
    SyntaxFailure,
    UndefinedObject,
    UndefinedSchema,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.query.types import Collation, UserRange
from phantomdb.query.values import Composite, Enumeration, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.frontends.sql.system.table import VirtualTable
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.roles import AnyRole

T = TypeVar("T", bound=SchemaObject)
Relation = Table | View | SequenceObject
SYSTEM_SCHEMAS = ("pg_catalog", "information_schema")


class Names:
    """Looks names up in one catalog, for one session. `fields`: of its collections. `used`: ids of what a statement
    depends on. `looked_up`: the names of relations and types that it has asked for, found or not. `extensions`: the
    name of the schema of each extension that it may use."""

    def __init__(
        self, catalog: Catalog, database: str, search_path: Sequence[str], fields: CollectionFields | None = None
    ) -> None:
        self.fields = fields or CollectionFields()
        self.catalog, self.search_path = catalog, tuple(search_path)
        entry = catalog.database(database)
        if entry is None:
            raise UndefinedSchema(f'database "{database}" does not exist')
        self.database = entry
        self.extensions = schemas_of_extensions(catalog, entry.id)
        self.used: set[int] = set()
        self.looked_up: set[str] = set()
        self.rights: Rights | None = None  # of a role that rules may concern
        self.keeps_views = False  # views become plan.ViewScan
        self.runs_as: AnyRole | None = None  # the role for which the plan is about to run; None: it is stored
        self.routine: Function | None = None  # the stored function whose body is bound

    def schema(self, name: str, position: int | None = None) -> Schema:
        schema = self.catalog.schema(self.database.id, name)
        if schema is None:
            raise UndefinedSchema(f'schema "{name}" does not exist', position=position)
        return schema

    def schema_in(self, path: Sequence[str], position: int | None = None) -> str:
        """Returns the schema in [[database.]schema.]name; "" without one. Raises FeatureNotSupported if the database is
        another."""
        if len(path) > 3:
            raise SyntaxFailure(f"improper qualified name (too many dotted names): {'.'.join(path)}", position=position)
        if len(path) == 3 and path[0] != self.database.name:
            raise FeatureNotSupported(
                f"cross-database references are not implemented: {'.'.join(path)}", position=position
            )
        return path[-2] if len(path) > 1 else ""

    def require_schema_of(self, relation: pg.RangeVar) -> None:
        """Checks the schema of a relation in a query or a change of rows. As in PostgreSQL, a missing schema is
        UndefinedTable there: programs ask so whether they are installed. Raises FeatureNotSupported if the name is of
        another database."""
        position, path = relation.get("location"), path_in(relation)
        schema = self.schema_in(path, position)
        if schema and schema not in SYSTEM_SCHEMAS and not self.has_schema(path):
            raise UndefinedTable(f'relation "{schema}.{path[-1]}" does not exist', position=position, table=path[-1])

    def creation_schema(self, name: str = "", position: int | None = None) -> Schema:
        """Returns the schema of a new object: the named one, or the first of the search path that exists. That of
        temporary objects has other ways (definitions/tables.py)."""
        if name == TEMPORARY_SCHEMA:
            raise FeatureNotSupported("temporary types and materialized views are not supported", position=position)
        if name:
            return self.schema(name, position)
        for candidate in self._searched():
            schema = self.catalog.schema(self.database.id, candidate)
            if schema is not None and candidate != TEMPORARY_SCHEMA:
                return schema
        raise UndefinedSchema("no schema has been selected to create in", position=position)

    def path(self, schema: str = "", position: int | None = None) -> list[int]:
        """Ids of the schemas to look in. pg_catalog has no objects of the catalog."""
        if schema == "pg_catalog":
            return []
        if schema:
            return [self.schema(schema, position).id]
        return [item.id for name in self._searched() if (item := self.catalog.schema(self.database.id, name))]

    def _searched(self) -> Iterable[str]:
        """The schemas of the search path that the role may use. A body has the others behind them, since its calls
        need no rights of the caller. A resolved body names the schemas of all that is not built in."""
        if self.routine is not None and self.routine.resolved is not None:
            return ()
        if self.rights is None:
            return self.search_path
        from phantomdb.query.catalog.rights import usable_schemas

        usable = usable_schemas(self.catalog, self.rights.role, self.database.name, self.search_path)
        return usable if self.routine is None else dict.fromkeys((*usable, *self.search_path))

    def is_trusted(self, item: SchemaObject) -> bool:
        """Returns False for the object of a role whose rights the owner of the function that is bound does not have."""
        stored = self.catalog.get(item.id)  # the row type of a table does not tell its owner
        if self.routine is None or not (owner := getattr(stored, "owned_by", "")):
            return True
        from phantomdb.query.catalog.rights import rights_of

        return bool(self.routine.owned_by) and owner in rights_of(self.catalog, self.routine.owned_by).names

    def require_unhidden(self, name: str, find: Callable[[int], Iterable[SchemaObject | None]]) -> None:
        """Checks a name that only reaches the object of another role. A SECURITY DEFINER function, or a body in SQL,
        which may have been written for another search path, raises InsufficientPrivilege if an object that it would
        trust has that name too."""
        if self.routine is None or not (self.routine.is_definer or self.routine.language == "sql"):
            return
        for schema in self.catalog.schemas(self.database.id):
            if any(item is not None and self.is_trusted(item) for item in find(schema.id)):
                raise InsufficientPrivilege(
                    f'in function {self.routine.name}, an object of another role hides "{schema.name}.{name}"; write '
                    "the schema in its body"
                )

    @property
    def checks_calls(self) -> bool:
        """Whether what is bound may be evaluated now. The admin may define things with what it could not run."""
        return self.runs_as is not None or isinstance(context.current().role, str)

    def home_path(self) -> list[int]:
        """Returns the schemas in which the author of the function whose body is bound may expect a name."""
        public = self.catalog.schema(self.database.id, DEFAULT_SCHEMA)
        return [*([] if self.routine is None else [self.routine.schema]), *([] if public is None else [public.id])]

    def _meant(
        self, find: Callable[[Sequence[int], str], T | None], name: str, schema: str, position: int | None
    ) -> T | None:
        """Returns the object that a name means. A body is bound under its caller's search path, so there the object of
        another role must not hide one that the author has meant."""
        self.looked_up.add(name)
        path = self.path(schema, position)
        found = find(path, name)
        if found is not None and self.rights is not None and self.runs_as is None and self.routine is None:
            self.rights.require("usage", self.catalog.schema_by_id(found.schema))  # a definition would depend on it
        if found is None or schema or self.routine is None or self.is_trusted(found):
            return found
        others = [item for number in (*path, *self.home_path()) if (item := find([number], name)) is not None]
        at_home = [item for item in others if item.schema in self.home_path() and item.owned_by != found.owned_by]
        if (trusted := next(filter(self.is_trusted, others), None)) is not None:
            return trusted
        self.require_unhidden(name, lambda number: [find([number], name)])
        return next(iter(at_home), found)

    def find(self, name: str, schema: str = "", position: int | None = None) -> Relation | None:
        relation = self._meant(self.catalog.find, name, schema, position)
        if relation is None or (not schema and name.startswith("pg_") and self._is_behind_catalog(relation)):
            return None
        self.used.add(relation.id)
        return relation

    def relation(self, name: str, schema: str = "", position: int | None = None) -> Table | View:
        """Raises UndefinedTable if there is none, and WrongObjectType if the name is of another kind of object."""
        relation = self.find(name, schema, position)
        if relation is None:
            if self.catalog.find_object((PipelineView,), self.path(schema, position), name) is not None:
                raise WrongObjectType(
                    f'"{name}" is a view with a pipeline, which only calls of documents read', position=position
                )
            shown = f"{schema}.{name}" if schema else name
            raise UndefinedTable(f'relation "{shown}" does not exist{self._hint(name)}', position=position, table=name)
        if isinstance(relation, SequenceObject):
            raise WrongObjectType(f'"{name}" is a sequence', position=position)
        return relation

    def table(self, name: str, schema: str = "", position: int | None = None) -> Table:
        """Raises UndefinedTable if there is none, and WrongObjectType if it is no table."""
        relation = self.relation(name, schema, position)
        if not isinstance(relation, Table):
            raise WrongObjectType(f'"{name}" is not a table', position=position, table=name)
        return relation

    def search_configuration(self, text: str) -> str | None:
        """Returns the regconfig of the user's configuration of text search that a constant names, if it names one."""
        item = self.catalog.find_configuration(self.database.id, self.search_path, text)
        return None if item is None else self.catalog.regconfig(item.id)

    def collation(self, name: list[pg.Node], position: int | None = None) -> Collation:
        """Returns the collation behind COLLATE. Raises UndefinedObject or UndefinedSchema if there is none."""
        from phantomdb.frontends.sql.system.collations import built_in_collation  # few statements need it

        path = names_of(name)
        schema, last = self.schema_in(path, position), path[-1]
        found = built_in_collation(last, self.database.collation) if schema in ("", "pg_catalog") else None
        if found is None:
            found = self._meant(partial(self.catalog.find_object, (Collation,)), last, schema, position)
        if found is None:
            raise UndefinedObject(
                f'collation "{last}" does not exist; there are "C", "unicode", and "de-x-icu" and its like',
                position=position,
            )
        return found

    def collated(self, type_: Type, node: pg.ColumnDef | pg.CreateDomainStmt) -> Type:
        """Returns the type of a definition that may have COLLATE. Raises UndefinedObject or DatatypeMismatch."""
        from phantomdb.query.plans.collations import declared_with, with_default

        if (clause := node.get("collClause")) is None:
            return with_default(type_, self.database.collation)
        position = clause.get("location")
        return declared_with(type_, self.collation(clause["collname"], position), position)

    def has_schema(self, path: Sequence[str]) -> bool:
        """Returns whether the schema exists that a name of several parts begins with."""
        return len(path) < 2 or self.catalog.schema(self.database.id, self.schema_in(path)) is not None

    def _type(self, find: Callable[[Sequence[int], str], T | None], path: list[str], position: int | None) -> T | None:
        """Returns what _meant() does, also where the type that is hidden is of another kind."""
        found = self._meant(find, path[-1], self.schema_in(path, position), position)
        if found is not None and self.rights is not None and self.routine is None:
            self.rights.require("connect", self.database)  # a type tells its labels and fields
            self.rights.require("usage", self.catalog.schema_by_id(found.schema))
        if found is None or len(path) > 1 or self.is_trusted(found):
            return found
        others = (
            self.catalog.find_object(TYPE_CLASSES, [number], path[-1])
            or self.catalog.find_composite([number], path[-1])
            for number in (*self.path(), *self.home_path())
        )
        return None if any(item is not None and self.is_trusted(item) for item in others) else found

    def enumeration(self, path: list[str], position: int | None = None) -> Enumeration | None:
        """Returns the type that `path` names: name, or schema.name. May raise UndefinedSchema."""
        enumeration = self._type(self.catalog.find_enumeration, path, position)
        if enumeration is not None:
            self.used.add(enumeration.id)
        return enumeration

    def composite(self, path: list[str], position: int | None = None) -> Composite | None:
        """Returns the composite type that `path` names, as enumeration() does. The name of a table or view is that of
        the type of its rows."""
        composite = self._type(self.catalog.find_composite, path, position)
        if composite is not None:
            self.used.add(composite.id)
            if self.catalog.has_roles and self.checks_calls:
                from phantomdb.query.access.calls import require_calls_of_domains

                require_calls_of_domains(self.catalog, composite.type)
        return composite

    def range_type(self, path: list[str], position: int | None = None) -> Type | None:
        """Returns the range or multirange type of CREATE TYPE that `path` names, as enumeration() does."""
        item = self._type(partial(self.catalog.find_object, (UserRange,)), path, position)
        if item is None:
            return None
        from phantomdb.query.catalog.types.ranges import type_of_range

        self.used.add(item.id)
        return type_of_range(self.catalog, item)

    def domain(self, path: list[str], position: int | None = None) -> Domain | None:
        """Returns the domain that `path` names, as enumeration() does."""
        domain = self._type(self.catalog.find_domain, path, position)
        if domain is not None:
            self.used.add(domain.id)
            if domain.owned_by and self.checks_calls:
                from phantomdb.query.access.calls import require_calls

                require_calls(self.catalog, domain)
        return domain

    def finds_in_extension(self, extension: str, schema: str = "") -> bool:
        """Returns whether a name, written with `schema` or without one, reaches what an extension brings."""
        home = self.extensions.get(extension)
        if extension in ALWAYS_THERE and schema in ("", "public", "pg_catalog"):
            return True
        return home == schema if schema else home == "pg_catalog" or home in self.search_path

    def hint_at_extension(self, extension: str) -> str:
        """Returns the end of the message for a name that does not reach what the extension brings."""
        if (home := self.extensions.get(extension)) is None:
            return f"; it comes with CREATE EXTENSION {extension}"
        return f'; extension {extension} is in schema "{home}"'

    def _hint(self, name: str) -> str:
        if name in hints.TABLES:
            return f"; PostgreSQL's SQL has {hints.TABLES[name]}"
        if name.startswith("pg_") and self.virtual(name, "") is not None:
            return "; the table of that name in pg_catalog can only be queried"
        return hints.meant(name, (item.name for schema in self.path() for item in self.catalog.relations(schema)))

    def means_catalog(self, name: str) -> bool:
        """Returns whether a relation without a schema is looked for in pg_catalog."""
        if not name.startswith("pg_"):
            return False
        self.looked_up.add(name)
        found = self.catalog.find(self.path(), name)
        return found is None or self._is_behind_catalog(found)

    def _is_behind_catalog(self, relation: Relation) -> bool:
        """Whether the name alone means a table of pg_catalog. The admin's relation hides that, unless the search path
        names pg_catalog first. A role's never does, or the admin's statement would run that role's view or trigger."""
        schemas = "pg_catalog", self.catalog.schema_by_id(relation.schema).name
        first = next((schema for schema in self.search_path if schema in schemas), "")
        return (bool(relation.owned_by) or first == "pg_catalog") and self.virtual(relation.name, "") is not None

    def virtual(self, name: str, schema: str) -> VirtualTable | None:
        """Returns a table of information_schema or pg_catalog; pg_catalog is searched without being named."""
        from phantomdb.frontends.sql.system import find

        return find(schema or "pg_catalog", name)


def require_populated(catalog: Catalog, relations: Iterable[int]) -> None:
    """Raises NotInThatState if a relation is a materialized view WITH NO DATA, or a view over one."""
    for number in catalog.with_tables_below(relations):
        if isinstance(table := catalog.get(number), Table) and not table.is_populated:
            raise NotInThatState(
                f'materialized view "{table.name}" has not been populated; use REFRESH MATERIALIZED VIEW',
                table=table.name,
            )


def table_of(names: Names, relation: pg.RangeVar) -> Table:
    """Returns the table that a RangeVar names; for a partition, the one that holds its rows. Raises UndefinedTable or
    WrongObjectType."""
    name = relation["relname"], relation.get("schemaname", ""), relation.get("location")
    item = names.relation(*name)
    return names.catalog.table(item.partition.root) if isinstance(item, View) and item.partition else names.table(*name)
