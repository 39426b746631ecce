"""The GraphQL schema of a catalog, for one role.

    type Query {
      flight(where: FlightWhere, orderBy: [FlightOrder!], limit: Int, offset: Int, asOf: DateTime): [Flight!]!
      flightById(id: Int!, asOf: DateTime): Flight
      flightConnection(first: Int, after: Cursor, ...): FlightConnection!
      flightAggregate(where: FlightWhere): FlightAggregate!
      flightGroups(where: FlightWhere): [FlightGroup!]!
      node(id: ID!): Node
    }
    type Flight implements Node {
      _nodeId: ID!  id: Int!  miles: Int  airline: Airline!  booking(where: ...): [Booking!]!  bookingAggregate: ...
    }
    type Mutation { insertFlight(rows: [FlightInsert!]!): [Flight!]!  updateFlight  upsertFlight  deleteFlight ... }
    type Subscription { what Query has, and flightDeltas, _changes }

Types are built when a request names them (lazy.py). Each field has in `extensions[SCHEMA_FIELD]` the object that
compiles it (compiler.py). graphql-core uses the same schema to parse, validate and answer introspection.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from graphql import (
    GraphQLArgument,
    GraphQLBoolean,
    GraphQLField,
    GraphQLFloat,
    GraphQLList,
    GraphQLNonNull,
    GraphQLObjectType,
    GraphQLString,
    specified_directives,
)

from phantomdb.plugin import DEFAULT_SCHEMA, TIMESTAMPTZ, Catalog, KnownFields, Table, rights_of

from ..explain import EXPLAIN
from ..fields.aggregates import Aggregates
from ..fields.basic import AttributeField, KeyField, RowField, RowsField, ScoreField
from ..fields.connections import Connections
from ..fields.functions import function_arguments, function_field
from ..fields.mutations import (
    further_mutation_names,
    further_mutations,
    mutation_names,
    mutations,
)
from ..fields.nodes import NODE, id_field, node_field
from ..fields.objects import object_field
from ..fields.records import record_field
from ..fields.resolvers import (
    ComputedField,
    Resolver,
    ResolverField,
    in_catalog,
    unreadable_table,
)
from ..fields.subscriptions import LiveField, changes_field, steps_field
from ..planning.calls import Origin
from ..planning.compiler import SCHEMA_FIELD
from ..python.types import NO_TABLE, Named, parts_of
from .additions import add_fields
from .base import Audience, SchemaBase
from .comments import Tags
from .compatibility import joined_by
from .inputs import common_types, enum_name
from .lazy import LazySchema
from .model import (
    DELTAS,
    NODE_ID,
    RESERVED_FIELDS,
    ROWS_FIELDS,
    Entity,
    TypeNames,
    entities,
    renewed_entities,
)
from .names import Names, type_name
from .rights import entities_of, is_hidden
from .routines import Routine, functions_of, routines
from .scalars import JSON_SCALAR, scalar_of

_DATE_TIME = scalar_of(TIMESTAMPTZ).graphql
_AS_OF = GraphQLArgument(_DATE_TIME, description="Rows as they were at this time.")
_NOBODY = NO_TABLE
_PATH = {"path": GraphQLArgument(GraphQLList(GraphQLNonNull(GraphQLString)))}  # to a value inside


class _RootNames:
    """The names of the root types' fields, each with the id of its table or function. They do not depend on the
    fields of documents."""

    def __init__(self, entities: Mapping[int, Entity], functions: Iterable[str]) -> None:
        """`functions` are the names of the other fields of Mutation."""
        self.rows: dict[str, int] = {}
        readable = {number: entity for number, entity in entities.items() if entity.attributes}
        for number, entity in readable.items():
            for ending in ROWS_FIELDS:
                if ending != "Connection" or entity.row_key:
                    self.rows[entity.fields[ending]] = number
            self.rows |= {entity.fields[key.index]: number for key in entity.keys}
        self.deltas = {entity.fields[DELTAS]: number for number, entity in readable.items()}
        wanted = sorted(
            ((order, number, name) for number, entity in entities.items() for order, name in mutation_names(entity)),
            key=lambda item: item[0],
        )
        names = Names(functions)  # older tables keep their names, as in Query
        self.mutations = {names.take(name): number for _, number, name in wanted}
        self.mutations_of: dict[int, list[str]] = {number: [] for number in entities}
        for name, number in self.mutations.items():
            self.mutations_of[number].append(name)
        self._taken_mutations = names
        self.routines: dict[int, Routine] = {}  # root fields, by id of the function
        self.computed: dict[int, list[Routine]] = {}  # by id of the entity that has the fields

    def add_objects(
        self, catalog: Catalog, audience: Audience, entities: Mapping[int, Entity], types: TypeNames, queries: Names
    ) -> None:
        """Names enums and functions, in the order of their age, and searches. `queries`: the names that Query has."""
        found, rights = catalog.database(audience.database), rights_of(catalog, audience.role)
        for schema in [] if found is None else catalog.schemas(found.id):
            for enumeration in sorted(catalog.enumerations(schema.id), key=lambda item: item.id):
                for kind in ("", "Where", "ListWhere"):
                    enum_name(catalog, types, enumeration, kind)
        functions = [
            function
            for function in functions_of(catalog, audience.database)
            if rights.may("execute", function)
            and rights.may_use(function)
            and audience.exposes(catalog, function.schema)
        ]
        default = None if found is None else catalog.schema(found.id, DEFAULT_SCHEMA)
        if audience.functions is not None and default is not None and audience.exposes(catalog, default.id):
            functions += audience.functions.as_fields(catalog, default.id, audience.role)
        readable = {number: entity for number, entity in entities.items() if entity.attributes}
        for routine in routines(
            catalog, functions, readable, types, queries, self._taken_mutations, partial(is_hidden, catalog, audience)
        ):
            number = routine.function.id
            if routine.entity is not None:
                types.of(routine.entity, "")
            if routine.owner is not None:
                self.computed.setdefault(routine.owner.relation.id, []).append(routine)
                continue
            self.routines[number] = routine
            (self.mutations if routine.is_mutation else self.rows).update(
                {routine.name + ending: number for ending in routine.endings}
            )
            if routine.endings == ROWS_FIELDS:
                self.deltas[routine.name + DELTAS] = number
        for entity in readable.values():  # last, so that a new index renames nothing
            types.claim(entity, map(type_name, entity.searches))
        for number, entity in sorted(entities.items()):  # after the functions, which may have these names
            for name in map(self._taken_mutations.take, further_mutation_names(entity)):
                self.mutations[name] = number
                self.mutations_of[number].append(name)


class Schema(SchemaBase):
    """The schema of one catalog."""

    def __init__(
        self,
        catalog: Catalog,
        audience: Audience,
        infer_fields: Callable[[Table], KnownFields],
        resolvers: Sequence[Resolver] = (),
        previous: Schema | None = None,
    ) -> None:
        """`previous` is an earlier schema with the same resolvers, whose unchanged parts are reused."""
        rights = rights_of(catalog, audience.role)
        self._resolvers = [resolver for resolver in resolvers if resolver.is_for(rights)]
        self._inferred: dict[int, KnownFields] = {}  # of collections

        def remembered(table: Table) -> KnownFields:
            return self._inferred.setdefault(table.id, infer_fields(table))

        by_id = (
            None
            if previous is None or previous.catalog is not catalog
            else renewed_entities(previous._all, previous._inferred, remembered)
        )
        if by_id is None or previous is None:
            types, queries = TypeNames(), Names((*RESERVED_FIELDS, "_changes", *self._resolver_names("Query")))
            by_id = entities(
                catalog, audience.database, remembered, types, queries, None if previous is None else previous._all
            )
            add_fields(catalog, audience.database, by_id)
            granted = entities_of(catalog, audience, by_id)
            self._names = _RootNames(granted, self._resolver_names("Mutation"))
            self._names.add_objects(catalog, audience, granted, types, queries)
        else:
            self._names, types, granted = previous._names, previous.types, entities_of(catalog, audience, by_id)
        self._all: dict[int, Entity] = by_id  # whatever the role
        graphql = LazySchema([*specified_directives, EXPLAIN], types.owner, common_types)
        super().__init__(catalog, audience, granted, types, graphql, self._names.computed)
        # their known fields may change without a change of the catalog
        self.has_collections = any(entity.is_collection for entity in granted.values())
        resolvers = list(in_catalog(resolvers, catalog, by_id))
        self._resolvers = [
            one for one in resolvers if one.is_for(rights) and unreadable_table(one, catalog, granted) is None
        ]
        self._withheld = {(resolver.owner, resolver.name) for resolver in resolvers if not resolver.is_for(rights)}
        for part in parts_of(type_ for resolver in resolvers for type_ in resolver.used_types):
            if isinstance(part, Named):
                part.name_in(self)  # now, so that a request may name it before its field
        self._objects: dict[int, GraphQLObjectType] = {}
        self._connections, self._aggregates = Connections(self), Aggregates(self)
        functions = {owner: dict.fromkeys(self._resolver_names(owner), _NOBODY) for owner in ("Query", "Mutation")}
        names = dict(self._names.rows)
        if any(entity.primary_key for entity in self.entities.values()):
            names["node"] = _NOBODY
        self.graphql.query_type = self.graphql.root(
            "Query", {**names, **functions["Query"]} or {"_empty": _NOBODY}, self._query
        )
        self.graphql.mutation_type = self.graphql.root(
            "Mutation", {**functions["Mutation"], **self._names.mutations}, self._mutation
        )
        self.graphql.subscription_type = self.graphql.root(
            "Subscription",
            {**names, **self._names.deltas, **functions["Query"], "_changes": _NOBODY},
            self._subscription,
        )

    def object_type(self, entity: Entity) -> GraphQLObjectType:
        cached = self._objects.get(entity.relation.id)
        return self._objects.setdefault(entity.relation.id, self._object(entity)) if cached is None else cached

    @classmethod
    def offered(cls, catalog: Catalog, audience: Audience) -> dict[int, str]:
        """By the id of each table, view and function that the audience's schema has: the first of its fields. That does
        not depend on documents, so none is read."""
        schema = cls(catalog, audience, KnownFields.declared)
        roots = [*schema._names.rows.items(), *schema._names.mutations.items()]
        names = {number: name for name, number in reversed(roots)}
        for number, computed in schema._names.computed.items():
            owner = schema.entities[number].type_name
            names |= {routine.function.id: f"{owner}.{routine.name}" for routine in computed}
        return names

    # ---------------------------------------------------------------- root fields

    def _rows(self, owner: int) -> dict[str, GraphQLField]:
        """The fields that both Query and Subscription have for an entity, or for no entity."""
        if owner == _NOBODY:
            return {"node": node_field()} if any(item.primary_key for item in self.entities.values()) else {}
        entity = self.entities.get(owner)
        if entity is None:
            routine = self._names.routines.get(owner)
            return {} if routine is None or routine.is_mutation else self._function_fields(routine)
        if not entity.attributes:
            return {}
        fields = self._members(entity, None)
        for key in entity.keys:
            fields[entity.fields[key.index]] = GraphQLField(
                self.object_type(entity),
                self.inputs.key_arguments(key),
                extensions={SCHEMA_FIELD: KeyField(entity, key)},
            )
        return _tagged(fields, Tags(deprecation=entity.tags.deprecation))

    def _subscription(self, owner: int) -> dict[str, GraphQLField]:
        fields = self._rows(owner)
        for field in fields.values():
            field.extensions[SCHEMA_FIELD] = LiveField(field.extensions[SCHEMA_FIELD])
        if owner == _NOBODY:
            fields |= {**self._resolver_fields("Query"), "_changes": changes_field()}
        elif owner in self.entities and fields:
            fields[self.entities[owner].fields[DELTAS]] = steps_field(self, self.entities[owner])
        elif (routine := self._names.routines.get(owner)) and routine.entity and routine.endings == ROWS_FIELDS:
            fields[routine.name + DELTAS] = self._with_arguments(routine, steps_field(self, routine.entity, routine))
        return fields

    def _query(self, owner: int) -> dict[str, GraphQLField]:
        fields = self._rows(owner)
        if owner != _NOBODY:  # Relay wants `node` to have one argument
            has_past = self.rights.may_read_past or not isinstance(self.audience.role, str)
            for field in fields.values() if has_past and owner in self.entities else ():
                field.args["asOf"] = _AS_OF
            return fields
        fields |= self._resolver_fields("Query")
        return fields or {"_empty": GraphQLField(GraphQLBoolean, description="There is no table to read.")}

    def _mutation(self, owner: int) -> dict[str, GraphQLField]:
        if owner == _NOBODY:
            return self._resolver_fields("Mutation")
        if owner not in self.entities:
            routine = self._names.routines.get(owner)
            return self._function_fields(routine) if routine is not None and routine.is_mutation else {}
        entity = self.entities[owner]
        fields = [field for _, field in sorted(mutations(self, entity), key=lambda item: item[0])]
        named = dict(zip(self._names.mutations_of[owner], fields + further_mutations(self, entity), strict=True))
        return _tagged(named, Tags(deprecation=entity.tags.deprecation))

    def _resolver_names(self, owner: str) -> list[str]:
        return [resolver.name for resolver in self._resolvers if resolver.owner == owner]

    def _resolver_fields(self, owner: str) -> dict[str, GraphQLField]:
        return {
            resolver.name: resolver.field(self, ResolverField(resolver))
            for resolver in self._resolvers
            if resolver.owner == owner
        }

    def _function_fields(self, routine: Routine) -> dict[str, GraphQLField]:
        if routine.entity is None or routine.endings != ROWS_FIELDS:
            return _tagged({routine.name: function_field(self, routine)}, routine.tags)
        members = self._members(routine.entity, routine)
        return _tagged({name: self._with_arguments(routine, field) for name, field in members.items()}, routine.tags)

    def _with_arguments(self, routine: Routine, field: GraphQLField) -> GraphQLField:
        field.args = function_arguments(self, routine) | field.args
        field.description = f"Rows of the function {routine.function.signature}."
        return field

    def _members(self, entity: Entity, origin: Origin) -> dict[str, GraphQLField]:
        """The fields with an entity's rows: all rows, or those of a relation or a function."""
        name, connection, aggregate, groups = (
            entity.fields[ending] if origin is None else origin.name + ending for ending in ROWS_FIELDS
        )
        comment = entity.tags.description
        if not comment and entity.name != entity.base_name:
            comment = f'Rows of "{entity.relation.name}".'
        fields = {
            name: GraphQLField(
                self.rows_type(entity),
                self.inputs.list_arguments(entity, origin),
                description=comment,
                extensions={SCHEMA_FIELD: RowsField(entity, origin)},
            )
        }
        if entity.row_key or isinstance(origin, Routine):
            fields[connection] = self._connections.field(entity, origin)
        fields[aggregate] = self._aggregates.field(entity, origin)
        fields[groups] = self._aggregates.groups_field(entity, origin)
        return fields

    # ---------------------------------------------------------------- the type of an entity

    def _object(self, entity: Entity) -> GraphQLObjectType:
        def fields() -> dict[str, GraphQLField]:
            members = {NODE_ID: id_field()} if entity.primary_key else {}
            for name, item in entity.shown.items():
                if item.record is not None:
                    members |= _tagged({name: record_field(self, item, item.record)}, item.tags)
                    continue
                if item.members:
                    members[name] = object_field(entity, item)
                    continue
                type_ = self.inputs.value_type(item.type)
                has_path = type_ is JSON_SCALAR  # the path may lead to nothing
                members[name] = GraphQLField(
                    type_ if item.is_nullable or has_path else GraphQLNonNull(type_),
                    _PATH if has_path else None,
                    description=item.tags.description,
                    deprecation_reason=item.tags.deprecation,
                    extensions={SCHEMA_FIELD: AttributeField(item)},
                )
            if entity.score_name:
                members[entity.score_name] = GraphQLField(
                    GraphQLFloat,
                    description="How well the row fits `search` and `near`: the higher the better. Null without them.",
                    extensions={SCHEMA_FIELD: ScoreField()},
                )
            for name, relation in entity.relations.items():
                target = self.entities[relation.target]
                if relation.is_list:
                    members |= _tagged(self._members(target, relation), Tags(deprecation=relation.tags.deprecation))
                else:
                    type_ = self.object_type(target)
                    members[name] = GraphQLField(
                        type_ if relation.is_nullable else GraphQLNonNull(type_),
                        deprecation_reason=relation.tags.deprecation,
                        extensions={SCHEMA_FIELD: RowField(relation)},
                    )
                lines = members[name].description, joined_by(relation, self.entities)
                members[name].description = "\n".join(filter(None, lines))
            for routine in self._names.computed.get(entity.relation.id, ()):
                members |= self._function_fields(routine)
            for own in self._resolvers:
                if own.owner == entity.type_name and (
                    entity.grants is None or entity.attributes.keys() >= set(own.attributes)
                ):
                    members[own.name] = own.field(self, ComputedField(own, entity))
            return {name: field for name, field in members.items() if (entity.type_name, name) not in self._withheld}

        interfaces = [NODE] if entity.primary_key else []
        return GraphQLObjectType(entity.type_name, fields, interfaces, description=entity.tags.description)


def _tagged(fields: dict[str, GraphQLField], tags: Tags) -> dict[str, GraphQLField]:
    """Gives the fields the description and the deprecation of a comment."""
    for field in fields.values():
        field.description, field.deprecation_reason = tags.description or field.description, tags.deprecation
    return fields
