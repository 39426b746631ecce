"""The part of a schema that its fields use while they are built, compiled and run. Schema (schema.py) puts the fields
together into types."""
from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable
from typing import Any

from graphql import GraphQLList, GraphQLNonNull, GraphQLObjectType

from phantomdb.core.bounded import Bounded
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.query import plan
from phantomdb.frontends.graphql.inputs import Inputs
from phantomdb.frontends.graphql.lazy import LazySchema
from phantomdb.frontends.graphql.limits import Limits
from phantomdb.frontends.graphql.model import Entity

CACHED_SEARCHES = 100                    # queries that mutations use to look up rows


class SchemaBase(ABC):
    """`entities`: by id of the table. `graphql`: graphql-core's schema."""

    def __init__(self, catalog: Catalog, limits: Limits, entities: dict[int, Entity], graphql: LazySchema) -> None:
        self.catalog, self.limits, self.entities, self.graphql = catalog, limits, entities, graphql
        self.inputs = Inputs(entities)
        self.searches: Bounded[Hashable, plan.Query] = Bounded(CACHED_SEARCHES)
        self.untyped: set[tuple[str, ...]] = set()           # fields that have another type in some document

    @abstractmethod
    def object_type(self, entity: Entity) -> GraphQLObjectType:
        """The type of an entity's rows."""

    def rows_type(self, entity: Entity) -> Any:
        return GraphQLNonNull(GraphQLList(GraphQLNonNull(self.object_type(entity))))
