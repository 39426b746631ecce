"""The part of a schema that its fields use while they are built, compiled and run. Schema (builder.py) puts the fields
together into types."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar, cast

from graphql import GraphQLList, GraphQLNonNull, GraphQLObjectType
from msgspec import Struct

from phantomdb.plugin import AnyRole, Bounded, Catalog, plan, rights_of

from ..limits import Limits
from .inputs import Inputs
from .lazy import LazySchema
from .model import Entity, TypeNames
from .routines import Routine

if TYPE_CHECKING:
    from phantomdb.plugin import BoundChange, ProgramFunctions

T = TypeVar("T")
CACHED_SEARCHES = 100  # queries that mutations use to look up rows


class Audience(Struct, frozen=True):
    """What a schema depends on, besides the catalog. `search_path`: for the bodies of functions. `schemas`: the only
    ones whose objects it has; None: all."""

    database: str
    role: AnyRole
    search_path: tuple[str, ...]
    limits: Limits
    schemas: frozenset[str] | None = None
    functions: ProgramFunctions | None = None  # that the program has registered in Python

    def exposes(self, catalog: Catalog, schema: int) -> bool:
        return self.schemas is None or catalog.schema_by_id(schema).name in self.schemas


class SchemaBase(ABC):
    """What fields use of the schema. `entities` are by the id of their table; `graphql` is graphql-core's schema."""

    def __init__(
        self,
        catalog: Catalog,
        audience: Audience,
        entities: dict[int, Entity],
        types: TypeNames,
        graphql: LazySchema,
        computed: Mapping[int, Sequence[Routine]],
    ) -> None:
        self.catalog, self.audience, self.entities, self.types = catalog, audience, entities, types
        self.limits, self.graphql = audience.limits, graphql
        self.rights = rights_of(catalog, audience.role)
        self.inputs = Inputs(catalog, entities, types, computed)
        self.searches: Bounded[Hashable, plan.Query] = Bounded(CACHED_SEARCHES)
        self.changes: Bounded[Hashable, BoundChange] = Bounded(CACHED_SEARCHES)  # statements.py
        self._made: dict[Hashable, object] = {}
        self.untyped: set[tuple[str, ...]] = set()  # fields that have another type in some document
        self.cached_bytes = 0  # about what its parsed and compiled documents take (cache.py)

    def once(self, key: Hashable, make: Callable[[], T]) -> T:
        """Returns make(), which is called once for each key, so that all fields that ask with this key share their
        types."""
        if key not in self._made:
            self._made[key] = make()
        return cast("T", self._made[key])

    @abstractmethod
    def object_type(self, entity: Entity) -> GraphQLObjectType:
        """The type of an entity's rows."""

    def rows_type(self, entity: Entity) -> Any:
        return GraphQLNonNull(GraphQLList(GraphQLNonNull(self.object_type(entity))))
