"""The catalog: an immutable value that knows every object by id and by name.

    after = catalog.with_object(table)           catalog itself stays as it was

A copy shares almost everything with the original (maps.py). Relations (tables, views, sequences) and indexes, including
those of primary keys, share one name space in each schema, as in PostgreSQL. The catalog keeps that name space, and
answers the two questions that arise before an object is dropped: which objects use it, and how.

`version` identifies the content: each change gives it a new, greater value, and no two catalogs share one. Its low bits
are random, so that two transactions that change the same catalog at the same time get different versions.
`stored_version` is the version of the stored catalog that this one extends; the two differ where a session sees more
than is stored (query/tables/temporary.py).
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import copy
from itertools import chain, compress, repeat
from operator import is_not
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, cast

from msgspec.structs import replace

from phantomdb.query.catalog.kinds import KINDS, duplicate_error
from phantomdb.query.catalog.maps import BUCKET_COUNT, PersistentMap
from phantomdb.query.catalog.objects import (
    DEFAULT_DATABASE,
    DEFAULT_SCHEMA,
    SYSTEM_SCHEMA_ID,
    CatalogObject,
    Database,
    Domain,
    Extension,
    ForeignKey,
    Function,
    Index,
    Operator,
    PipelineView,
    Place,
    Policy,
    Relationship,
    RoleDefinition,
    Schema,
    SearchConfiguration,
    Table,
    View,
)
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.errors import (
    InvalidParameterValue,
    UndefinedObject,
    UndefinedSchema,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.query.values import Composite, Enumeration, Type

if TYPE_CHECKING:
    from phantomdb.query.catalog.signatures import Signature

Relation = Table | View | SequenceObject
R = TypeVar("R", Table, View, SequenceObject)
T = TypeVar("T", bound=CatalogObject)

MAIN_ID = 1  # the id of the database and the schema that always exist
PUBLIC_ID = 2
FIRST_ID = 3
IMPLIED: dict[int, CatalogObject] = {
    MAIN_ID: Database(MAIN_ID, DEFAULT_DATABASE),
    PUBLIC_ID: Schema(PUBLIC_ID, MAIN_ID, DEFAULT_SCHEMA),
}

VERSION_RANDOM_BITS = 64  # the low bits of `version`; a counter of changes stands above them
# A catalog's memory: the lists of its maps; for each object a place in its scope's list and its entries in the maps.
MAPS_BYTES, LISTED_BYTES, ENTRY_BYTES = 10_000, 8, 200

_Name = tuple[int, str]  # (scope, name); the scope is a schema, for schemas a database, and for databases 0
_ROLES = -1  # the scope of roles


def _no_ids() -> int:
    raise RuntimeError("this catalog is read-only: it has no source of ids")


class NewerRights(NamedTuple):
    """What a catalog has taken from a later one: query/access/newer_rights.py."""

    source: Catalog
    replaced: Mapping[int, tuple[CatalogObject | None, CatalogObject | None]]  # by id: (as stored, as shown)
    unusable: frozenset[int]  # the relations whose new rules need definitions that this catalog lacks


class Mentions(NamedTuple):
    """Which ids occur in which of the `objects`, in both directions: kinds/dependencies.py."""

    objects: PersistentMap[int, CatalogObject]
    by_user: PersistentMap[int, frozenset[int]]
    users: PersistentMap[int, frozenset[int]]


class Catalog:
    """Use the methods below for look-ups. `objects`: by id; never modify it. `new_id`: returns an id that no object has
    had or will have."""

    __slots__ = (
        "_domains",
        "_extensions",
        "_function_count",
        "_functions",
        "_has_roles",
        "_listed",
        "_names",
        "_operators",
        "_scopes",
        "_users",
        "followed",
        "mentions",
        "new_id",
        "newer_rights",
        "objects",
        "rights",
        "stored_version",
        "version",
    )

    def __init__(
        self, objects: Iterable[CatalogObject] = IMPLIED.values(), version: int = 0, new_id: Callable[[], int] = _no_ids
    ) -> None:
        self.version, self.stored_version, self.new_id = version, version, new_id
        self._extensions: dict[int, dict[str, Extension]] | None = None  # by database; made on first use
        self._listed: dict[int, list[CatalogObject]] = {}  # the databases, roles and schemas, by scope; likewise
        self.rights: dict[object, Any] = {}  # by role: query/catalog/rights.py
        self.newer_rights: NewerRights | None = None
        self.followed: Mapping[int, frozenset[str] | None] = {}  # by consumers: core/storage/consumers.py
        # Those of relations (True) and of other objects. All catalogs that are derived from this one share them.
        self.mentions: dict[bool, Mentions] = {}
        items = list(objects)
        self._operators = [item for item in items if isinstance(item, Operator)]  # few, and mostly none
        self._domains = [item for item in items if isinstance(item, Domain)]
        self._has_roles = any(isinstance(item, RoleDefinition) for item in items)
        self.objects = PersistentMap((item.id, item) for item in items)
        names: dict[_Name, int] = {}
        users: dict[int, frozenset[int]] = {}
        scopes: dict[int, list[int]] = {}
        functions: dict[_Name, list[Function]] = {}
        for function in sorted((item for item in items if isinstance(item, Function)), key=lambda one: one.id):
            functions.setdefault((function.schema, function.name), []).append(function)
        self._functions, self._function_count = PersistentMap(functions.items()), sum(map(len, functions.values()))
        for item in items:
            scopes.setdefault(scope_of(item), []).append(item.id)
            for name in names_of(item):
                if name in names:
                    raise duplicate_error(item, name[1])
                names[name] = item.id
            for used in used_by(item):
                users[used] = users.get(used, frozenset()) | {item.id}
        self._names = PersistentMap(names.items())
        self._scopes = PersistentMap(scopes.items())  # the ids in each; catalogs share the lists
        self._users = PersistentMap(users.items())

    def bytes_beside(self, other: Catalog) -> int:
        """About the memory that the two do not share: little if one is derived from the other, and all maps if one was
        loaded from the store."""
        own_part = self.objects.distance(other.objects) / BUCKET_COUNT
        return MAPS_BYTES + int(len(self.objects) * (LISTED_BYTES + own_part * ENTRY_BYTES))

    # ---------------------------------------------------------------- by id

    def get(self, number: int) -> CatalogObject | None:
        return self.objects.get(number)

    def table(self, number: int) -> Table:
        """Raises UndefinedTable if there is none, and WrongObjectType if it is no table."""
        item = self.objects.get(number)
        return item if isinstance(item, Table) else self._relation(number, Table)

    def view(self, number: int) -> View:
        """Raises UndefinedTable if there is none, and WrongObjectType if it is no view."""
        return self._relation(number, View)

    def sequence(self, number: int) -> SequenceObject:
        """Raises UndefinedTable if there is none, and WrongObjectType if it is no sequence."""
        return self._relation(number, SequenceObject)

    def relation(self, number: int) -> Relation:
        """A table, view or sequence. May raise UndefinedTable."""
        item = self.objects.get(number)
        if not isinstance(item, (Table, View, SequenceObject)):
            raise UndefinedTable(f"relation {number} does not exist")
        return item

    def _relation(self, number: int, kind: type[R]) -> R:
        relation = self.relation(number)
        if not isinstance(relation, kind):
            raise WrongObjectType(f'"{relation.name}" is not a {KINDS[kind].word}', table=relation.name)
        return relation

    def allows_null(self, domain: Domain) -> bool:
        """Whether neither the domain nor one that it was declared over is NOT NULL."""
        base = self.objects.get(domain.base_domain or 0)
        if domain.is_nullable and isinstance(base, Domain) and base.type.element == domain.type.element:
            return self.allows_null(base)
        return domain.is_nullable

    def domain(self, number: int) -> Domain:
        """Raises UndefinedObject if there is none."""
        item = self.objects.get(number)
        if not isinstance(item, Domain):
            raise UndefinedObject(f"domain {number} does not exist")
        return item

    def view_types(self, number: int) -> tuple[Type, ...]:
        """The declared types of the columns of a view."""
        return self.view(number).declared_types

    def composite(self, number: int) -> Composite | None:
        """A composite type, or the type of the rows of a table or view."""
        item = self.objects.get(number)
        if isinstance(item, Table):
            return Composite(
                item.id,
                item.schema,
                item.name,
                tuple([column.name for column in item.columns]),
                tuple([column.type for column in item.columns]),
            )
        if isinstance(item, View):
            return Composite(item.id, item.schema, item.name, item.column_names, item.declared_types)
        return item if isinstance(item, Composite) else None

    def field_domains(self, number: int) -> dict[str, Domain]:
        """By the names of the fields of a composite type or table: their domains, or those of their elements."""
        item = self.objects.get(number)
        if isinstance(item, Table):
            fields = [(column.name, column.domain or column.element_domain) for column in item.columns]
        else:
            fields = list(zip(item.names, item.domains, strict=False)) if isinstance(item, Composite) else []
        return {name: self.domain(domain) for name, domain in fields if domain is not None}

    def schema_by_id(self, number: int) -> Schema:
        """Raises UndefinedSchema if there is none."""
        schema = self.objects.get(number)
        if not isinstance(schema, Schema):
            raise UndefinedSchema(f"schema {number} does not exist")
        return schema

    def database_of(self, item: CatalogObject) -> int:
        """The id of the database that an object belongs to; 0 for a role or a database."""
        scope = self.objects.get(scope_of(item))
        return 0 if scope is None else scope.database if isinstance(scope, Schema) else scope.id

    def database_name(self, schema: int) -> str | None:
        """The name of the database that has a schema; None if there is no such schema."""
        found = self.get(schema)
        database = self.get(found.database) if isinstance(found, Schema) else None
        return database.name if isinstance(database, Database) else None

    def is_followed(self, number: int) -> bool:
        """Whether that is a table with a name that some consumer of its database follows."""
        if not self.followed or not isinstance(table := self.objects.get(number), Table):
            return False
        names = self.followed.get(self.database_of(table), ())
        return names is None or table.name in names

    def id_within(self, database: str, number: int) -> int:
        """Returns the id, or 0 if its object belongs to another database. Roles and databases belong to all."""
        item = self.objects.get(number)
        home = item and self.objects.get(self.database_of(item))
        return number if home is None or home.name == database else 0

    # ---------------------------------------------------------------- by name

    def database(self, name: str) -> Database | None:
        item = self.objects.get(self._names.get((0, name), 0))
        return item if isinstance(item, Database) else None

    def database_meant(self, name: str) -> Database | None:
        """Returns the database that a client means by the name. As at a login, "postgres" is "main" unless a database
        has that name."""
        return self.database(name) or (self.database("main") if name == "postgres" else None)

    def schema(self, database: int, name: str) -> Schema | None:
        item = self.objects.get(self._names.get((database, name), 0))
        return item if isinstance(item, Schema) else None

    def role(self, name: str) -> RoleDefinition | None:
        item = self.objects.get(self._names.get((_ROLES, name), 0))
        return item if isinstance(item, RoleDefinition) else None

    def find_table(self, database: str, schema: str, name: str) -> Table | None:
        """The table or collection of this name. None: there is none, or it is a view, a partition or a sequence."""
        of_database = self.database(database)
        of_schema = of_database and self.schema(of_database.id, schema)
        relation = of_schema and self.find((of_schema.id,), name)
        return relation if isinstance(relation, Table) else None

    def find(self, path: Sequence[int], name: str) -> Relation | None:
        """The first relation of that name in the schemas of `path` (ids; schemas that no longer exist are skipped)."""
        for schema in path:
            relation = self.objects.get(self._names.get((schema, name), 0))
            if isinstance(relation, (Table, View, SequenceObject)) and relation.name == name:
                return relation
        return None

    def find_object(self, classes: Sequence[type[T]], scopes: Sequence[int], name: str) -> T | None:
        """The first object of that name and one of the classes, which share a name space. `scopes` are the ids of the
        schemas to search; for a schema or an extension, that of the database. A function needs functions()."""
        name_space = KINDS[classes[0]].name_space
        for scope in scopes:
            item = self.objects.get(self._names.get((scope, _in_name_space(name_space, name)), 0))
            if item is not None and type(item) in classes and item.name == name:
                return cast("T", item)
        return None

    def find_enumeration(self, path: Sequence[int], name: str) -> Enumeration | None:
        """The first enumeration of that name."""
        return self.find_object((Enumeration,), path, name)

    def find_composite(self, path: Sequence[int], name: str) -> Composite | None:
        """The first composite type of that name, which may be that of the rows of a table or view."""
        candidates = (self.composite(self._names.get((schema, name), 0)) for schema in path)
        return next((item for item in candidates if item is not None and item.name == name), None)

    def find_domain(self, path: Sequence[int], name: str) -> Domain | None:
        """The first domain of that name."""
        return self.find_object((Domain,), path, name)

    def find_configuration(self, database: int, search_path: Sequence[str], text: str) -> SearchConfiguration | None:
        """The user's configuration of text search that a constant names. A built-in one comes first."""
        from phantomdb.query.catalog.search_configurations import NAMES, bare_name
        from phantomdb.query.functions.text.quoting import parse_ident

        with suppress(InvalidParameterValue):
            *schemas, name = parse_ident(text)
            path = [self.schema(database, schema) for schema in schemas[-1:] or search_path]
            if bare_name(text) not in NAMES:
                return self.find_object((SearchConfiguration,), [schema.id for schema in path if schema], name)
        return None

    def regconfig(self, number: int) -> str | None:
        """The value that stands for a user's configuration; None for any other id. It has the whole name and all
        mappings, so an index or another node computes lexemes without a catalog."""
        from phantomdb.query.catalog.search_configurations import own_value
        from phantomdb.query.functions.text.quoting import quote_ident

        if not isinstance(item := self.objects.get(number), SearchConfiguration):
            return None
        return own_value(f"{quote_ident(self.schema_by_id(item.schema).name)}.{quote_ident(item.name)}", item.mappings)

    def find_index(self, path: Sequence[int], name: str) -> tuple[Table, Index | None] | None:
        """(table, index) of the first index of that name; the index is None for the primary key of the table."""
        for schema in path:
            owner = self.objects.get(self._names.get((schema, name), 0))
            if isinstance(owner, Table) and owner.name != name:
                return owner, owner.index(name)
        return None

    def is_taken(self, schema: int, name: str) -> bool:
        """Whether a relation, index or primary key of the schema has the name."""
        return (schema, name) in self._names

    # ---------------------------------------------------------------- all of a kind

    def databases(self) -> list[Database]:
        """Ordered by name, as all lists here are."""
        return [item for item in self._kept_members(0) if isinstance(item, Database)]

    def roles(self) -> list[RoleDefinition]:
        return [item for item in self._kept_members(_ROLES) if isinstance(item, RoleDefinition)]

    @property
    def has_roles(self) -> bool:
        """False: there is certainly no role of CREATE ROLE, so all objects are the admin's."""
        return self._has_roles

    def schemas(self, database: int) -> list[Schema]:
        return [item for item in self._kept_members(database) if isinstance(item, Schema)]

    def relations(self, schema: int) -> list[Relation]:
        return [item for item in self._members(schema) if isinstance(item, (Table, View, SequenceObject))]

    def tables(self, schema: int) -> list[Table]:
        return [item for item in self.relations(schema) if isinstance(item, Table)]

    def views(self, schema: int) -> list[View]:
        return [item for item in self.relations(schema) if isinstance(item, View)]

    def pipeline_views(self, schema: int) -> list[PipelineView]:
        return [item for item in self._members(schema) if isinstance(item, PipelineView)]

    def sequences(self, schema: int) -> list[SequenceObject]:
        return [item for item in self.relations(schema) if isinstance(item, SequenceObject)]

    def enumerations(self, schema: int) -> list[Enumeration]:
        return [item for item in self._members(schema) if isinstance(item, Enumeration)]

    def domains(self, schema: int) -> list[Domain]:
        return [item for item in self._members(schema) if isinstance(item, Domain)]

    @property
    def all_domains(self) -> Sequence[Domain]:
        """Those of all databases, in no order."""
        return self._domains

    def functions(self, schema: int, name: str = "") -> list[Function]:
        """The functions of one name, or all."""
        if not name:
            return [item for item in self._members(schema) if isinstance(item, Function)]
        return list(self._functions.get((schema, name), ()))

    @property
    def has_functions(self) -> bool:
        return self._function_count > 0

    def operators(self, schema: int, name: str) -> list[Operator]:
        return [item for item in self._operators if item.name == name and item.schema == schema]

    @property
    def has_operators(self) -> bool:
        return bool(self._operators)

    def extensions(self, database: int) -> Mapping[str, Extension]:
        """By name."""
        if self._extensions is None:  # each statement asks
            extensions: dict[int, dict[str, Extension]] = {}
            for item in self.objects.values():
                if isinstance(item, Extension):
                    extensions.setdefault(item.database, {})[item.name] = item
            self._extensions = extensions
        return self._extensions.get(database, {})

    def composites(self, schema: int) -> list[Composite]:
        return [item for item in self._members(schema) if isinstance(item, Composite)]

    def _kept_members(self, where: int) -> list[CatalogObject]:
        if where not in self._listed:
            self._listed[where] = self._members(where)
        return self._listed[where]

    def _members(self, where: int) -> list[CatalogObject]:
        return sorted(map(self.objects.__getitem__, self._scopes.get(where, ())), key=lambda item: (item.name, item.id))

    # ---------------------------------------------------------------- who uses what

    def users(self, relation: int) -> list[CatalogObject]:
        """The tables, views and sequences that cannot exist without a relation."""
        return [self.objects[number] for number in sorted(self._users.get(relation, ()))]

    def referencing(self, table: int) -> list[tuple[Table, ForeignKey]]:
        """The foreign keys of other tables that reference this one, each with its table."""
        return [
            (user, key)
            for number in sorted(self._users.get(table, ()))
            if number != table and isinstance(user := self.objects[number], Table)
            for key in user.foreign_keys
            if key.target == table
        ]

    def relations_from(self, table: Table) -> Iterator[Relationship]:
        """The relations that the table itself declares."""
        for key in table.foreign_keys:
            yield Relationship(
                key.name,
                table,
                tuple(map(Place, key.columns)),
                self.table(key.target),
                tuple(map(Place, key.target_columns)),
                True,
                True,
            )
        for reference in table.references:
            target = self.get(reference.target)
            # a reference whose table or column was dropped does not count
            if (
                isinstance(target, Table)
                and _are_there(table, reference.places)
                and _are_there(target, reference.target_places)
            ):
                yield Relationship(
                    reference.name,
                    table,
                    reference.places,
                    target,
                    reference.target_places,
                    False,
                    target.is_unique_in(reference.target_places),
                )

    def all_relations(self) -> list[Relationship]:
        """The relations of all tables, each once, from the table that declares it; the oldest table first."""
        objects = (self.objects[number] for number in sorted(self.objects))
        return [one for table in objects if isinstance(table, Table) for one in self.relations_from(table)]

    def signature(self, function: Function) -> Signature | None:
        """The types that a function takes and returns now. None: a table whose rows are among them is gone."""
        from phantomdb.query.catalog.signatures import signature_of

        try:
            return signature_of(function, self)
        except UndefinedObject:
            return None

    def dependents(self, number: int) -> list[View]:
        """The views directly over a table or view; a materialized view is represented by the query that fills it."""
        users = [self.objects[of] for of in sorted(self._users.get(number, ()))]
        views = [user.materialized if isinstance(user, Table) else user for user in users]
        return [view for view in views if isinstance(view, View) and number in view.depends_on]

    def policies_over(self, number: int) -> list[tuple[Table, Policy]]:
        """The policies whose subqueries read a table or view, each with its table."""
        return [
            (user, policy)
            for of in sorted(self._users.get(number, ()))
            if isinstance(user := self.objects[of], Table)
            for policy in user.policies
            if number in policy.depends_on
        ]

    def tables_below(self, relation: int) -> frozenset[int]:
        """The tables whose rows a relation shows: the table itself, or those below the view."""
        seen, waiting = set[int](), [relation]
        while waiting:
            if (number := waiting.pop()) not in seen:
                seen.add(number)
                item = self.objects.get(number)
                waiting += item.depends_on if isinstance(item, View) else ()
        return frozenset(number for number in seen if isinstance(self.objects.get(number), Table))

    def with_tables_below(self, relations: Iterable[int]) -> list[int]:
        """The relations, and after each view the tables whose rows it shows."""
        found = []
        for number in relations:
            found.append(number)
            if isinstance(self.objects.get(number), View):
                found += sorted(self.tables_below(number))
        return found

    def owned_sequences(self, table: int) -> list[SequenceObject]:
        """The sequences that are dropped with the table."""
        return [
            user for of in sorted(self._users.get(table, ())) if isinstance(user := self.objects[of], SequenceObject)
        ]

    def sequence_users(self, sequence: int) -> list[Table]:
        """The tables with a column that takes its values from the sequence."""
        return [user for of in sorted(self._users.get(sequence, ())) if isinstance(user := self.objects[of], Table)]

    # ---------------------------------------------------------------- changes

    def with_object(self, item: CatalogObject) -> Catalog:
        """A copy in which `item` is new or replaces the object of the same id. DuplicateTable, DuplicateSchema or
        DuplicateObject: another object has one of its names."""
        return self._changed(item.id, item)

    def without(self, number: int) -> Catalog:
        """A copy without the object; objects that used it stay unchanged."""
        return self._changed(number, None)

    def with_followed(self, followed: Mapping[int, frozenset[str] | None]) -> Catalog:
        """A copy whose consumers follow other names. Its new version makes the writers of all nodes notice."""
        after = self.with_object(self.databases()[0])
        after.followed = followed
        return after

    def with_ids_of(self, new_id: Callable[[], int]) -> Catalog:
        """Returns this catalog for a copy of the database, which counts its own ids."""
        same = copy(self)
        same.new_id, same.rights, same.mentions = new_id, {}, dict(self.mentions)
        return same

    def _changed(self, number: int, item: CatalogObject | None) -> Catalog:
        old = self.objects.get(number)
        after = Catalog.__new__(Catalog)
        after.new_id, after.rights = self.new_id, {}
        after.mentions, after.newer_rights, after.followed = self.mentions, self.newer_rights, self.followed
        after._has_roles = self._has_roles or isinstance(item, RoleDefinition)
        after._operators = self._operators
        if isinstance(item or old, Operator):
            after._operators = [one for one in self._operators if one.id != number]
            after._operators += [item] if isinstance(item, Operator) else []
        after._domains = self._domains
        if isinstance(item or old, Domain):
            after._domains = [one for one in self._domains if one.id != number]
            after._domains += [item] if isinstance(item, Domain) else []
        after._functions, after._function_count = self._functions, self._function_count
        if isinstance(old, Function):
            after._set_overloads(old, [one for one in self.functions(old.schema, old.name) if one.id != number])
        if isinstance(item, Function):
            after._set_overloads(item, sorted([*after.functions(item.schema, item.name), item], key=lambda one: one.id))
        after._extensions = None if isinstance(item or old, Extension) else self._extensions
        after._listed = {} if isinstance(item or old, Database | RoleDefinition | Schema) else self._listed
        after.version = after.stored_version = next_version(self.version)
        after._names, after._users, after._scopes = self._names, self._users, self._scopes
        scope, old_scope = (None if one is None else scope_of(one) for one in (item, old))
        if old_scope is not None and old_scope != scope:
            others = self._scopes[old_scope].copy()
            others.remove(number)
            after._scopes = after._scopes.changed((old_scope,), [(old_scope, others)] if others else ())
        if scope is not None and scope != old_scope:
            after._scopes = after._scopes.changed((), [(scope, [*self._scopes.get(scope, ()), number])])
        names, old_names = names_of(item), names_of(old)
        if names != old_names:
            kept, seen = set(old_names), set[_Name]()
            for name in names:
                if item is not None and (name in seen or (name not in kept and name in self._names)):
                    raise duplicate_error(item, name[1])
                seen.add(name)
            after._names = self._names.changed(kept - seen, zip(seen - kept, repeat(number)))
        used, old_used = uses_if_changed(item, old)
        if used != old_used:
            left = {of: self._users[of] - {number} for of in old_used - used}
            after._users = self._users.changed(left, [(of, users) for of, users in left.items() if users])
            after._users = after._users.changed((), [(of, after._users.get(of, frozenset()) | {number}) for of in used])
        after.objects = self.objects.changed(() if item else (number,), ((number, item),) if item else ())
        return after

    def _set_overloads(self, like: Function, overloads: list[Function]) -> None:
        """Sets the functions of one name, while this catalog is being made."""
        name = like.schema, like.name
        self._function_count += len(overloads) - len(self._functions.get(name, ()))
        self._functions = self._functions.changed(() if overloads else (name,), [(name, overloads)] * bool(overloads))


def next_version(version: int) -> int:
    """The version of a catalog derived from one with `version`."""
    count = (version >> VERSION_RANDOM_BITS) + 1
    return count << VERSION_RANDOM_BITS | int.from_bytes(os.urandom(VERSION_RANDOM_BITS // 8))


def joined_version(one: int, other: int) -> int:
    """The version of the catalog that has the changes of two others; the same each time."""
    count = (max(one, other) >> VERSION_RANDOM_BITS) + 1
    return count << VERSION_RANDOM_BITS | (one + 3 * other) % (1 << VERSION_RANDOM_BITS)


# -------------------------------------------------------------------- what the maps are made of


def scope_of(item: CatalogObject) -> int:
    """The scope in which its name is unique: see _Name."""
    if isinstance(item, Schema | Extension):
        return item.database
    if isinstance(item, RoleDefinition):
        return _ROLES
    return 0 if isinstance(item, Database) else item.schema


def container_of(item: CatalogObject) -> int:
    """The id of the schema or database with which an object is dropped."""
    return item.schema if isinstance(item, Extension) and item.schema != SYSTEM_SCHEMA_ID else scope_of(item)


def _in_name_space(name_space: str, name: str) -> str:
    return f"{name_space}\0{name}" if name_space else name


def names_of(item: CatalogObject | None) -> tuple[_Name, ...]:
    if item is None:
        return ()
    where = scope_of(item)
    if isinstance(item, Function):
        return ((where, item.signature),)
    if isinstance(item, Operator):
        return ((where, _in_name_space(f"operator of {item.support.function}", item.name)),)
    if not isinstance(item, Table):
        return ((where, _in_name_space(KINDS[type(item)].name_space, item.name)),)
    key = ((where, item.primary_key_name),) if item.primary_key_name else ()
    return ((where, item.name), *key, *((where, index.name) for index in item.indexes))


def used_by(item: CatalogObject | None) -> frozenset[int]:
    """Ids of the objects that this one cannot exist without."""
    if isinstance(item, Table):
        columns = [column for column in item.columns if column.sequence or column.domain or column.element_domain]
        return frozenset(
            [
                *(key.target for key in item.foreign_keys),
                *(number for policy in item.policies for number in policy.depends_on),
                *(item.materialized.depends_on if item.materialized is not None else ()),
                *(number for one in columns for number in (one.sequence, one.domain, one.element_domain) if number),
            ]
        )
    if isinstance(item, View):
        return frozenset(item.depends_on)
    if isinstance(item, SequenceObject) and item.owner is not None:
        return frozenset((item.owner[0],))
    return frozenset()


def uses_if_changed(new: CatalogObject | None, old: CatalogObject | None) -> tuple[frozenset[int], frozenset[int]]:
    """Returns used_by() of both versions of an object; two empty sets if what has changed uses the same as before."""
    if new is not None and old is not None and used_by(changed_part(new, old)) == used_by(changed_part(old, new)):
        return frozenset(), frozenset()
    return used_by(new), used_by(old)


def changed_part(item: T, other: object) -> T:
    """Returns a table without the columns that another version of it has in the same places; any other object as it is.
    What follows from a definition then costs only as much as the columns that it changes."""
    if not (isinstance(item, Table) and isinstance(other, Table)):
        return item
    are_changed = map(is_not, item.columns, chain(other.columns, repeat(None)))
    return cast("T", replace(item, columns=tuple(compress(item.columns, are_changed)), record_columns=()))


def changed_keys(old: CatalogObject | None, new: CatalogObject | None) -> tuple[set[ForeignKey], set[ForeignKey]]:
    """The foreign keys that an object has lost, and those that it has gained. The keys that it has kept are not even
    hashed: a table has those of all its partitions, each with a condition."""
    had, has = ({id(key): key for key in item.foreign_keys} if isinstance(item, Table) else {} for item in (old, new))
    lost, gained = {had[key] for key in had.keys() - has}, {has[key] for key in has.keys() - had}
    return lost - gained, gained - lost


def relation_named(catalog: Catalog, database: int, search_path: Iterable[str], text: str) -> Relation | None:
    """The relation that a text in nextval() and similar functions names. It is looked up first as written, as stored
    defaults have it, then by PostgreSQL's rules, where Item is "item" and "My.Item" is one name."""

    def find(name: str, *schema: str) -> Relation | None:
        path = (catalog.schema(database, item) for item in schema or search_path)
        return catalog.find([entry.id for entry in path if entry is not None], name)

    schema, _, plain = text.rpartition(".")
    relation = find(plain.strip('"'), *filter(None, [schema.strip('"')]))
    if relation is None:
        from phantomdb.query.functions.text.quoting import parse_ident

        with suppress(InvalidParameterValue):
            *schemas, plain = parse_ident(text)
            relation = find(plain, *schemas[-1:])
    return relation


def _are_there(table: Table, places: Sequence[Place]) -> bool:
    return {place.column for place in places} <= {column.id for column in table.columns}
