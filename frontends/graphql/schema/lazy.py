"""A schema of graphql-core that builds its types when requests name them.

A table has some 25 types, so building those of a thousand tables takes seconds, and a new field of one collection would
build all of them again. Most requests name one or two tables.

    Query.fields     names of all fields;  fields["flight"]     builds the fields of flight in Query, Mutation, ...
    type_map         types built so far;   type_map["Flight"]   the same, for the table that the type belongs to
                     iteration builds all types, in order: introspection, hints at misspelled names
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from graphql import (
    GraphQLAbstractType,
    GraphQLDirective,
    GraphQLField,
    GraphQLInterfaceType,
    GraphQLNamedType,
    GraphQLObjectType,
    GraphQLSchema,
    GraphQLUnionType,
)
from graphql.type.schema import InterfaceImplementations, TypeSet

Fields = dict[str, GraphQLField]


class RootFields(dict[str, Any]):
    """The fields of Query, Mutation or Subscription. `owners`: field name -> id of its table, in order; `make` builds
    all fields of a table."""

    def __init__(
        self,
        owners: Mapping[str, int],
        make: Callable[[int], Fields],
        mutex: threading.RLock,
        collect: Callable[[Fields], None],
    ) -> None:
        super().__init__(dict.fromkeys(owners))
        self._owners, self._make, self._mutex, self._collect = owners, make, mutex, collect
        self._built: set[int] = set()  # tables whose fields are built

    def make(self, owner: int) -> None:
        """Builds the fields of a table, once."""
        with self._mutex:
            if owner not in self._built:
                fields = self._make(owner)
                self._collect(fields)
                self.update(fields)
                self._built.add(owner)

    def get(self, name: str, default: Any = None) -> Any:
        field = super().get(name)
        if field is None and name in self._owners:
            self.make(self._owners[name])
            field = super().get(name)
        return default if field is None else field

    def __getitem__(self, name: str) -> Any:
        field = self.get(name)
        if field is None:
            raise KeyError(name)
        return field

    def __iter__(self) -> Iterator[str]:  # without it dict() would copy fields that are not built
        return super().__iter__()

    def _complete(self) -> Fields:
        return {name: self[name] for name in self}

    def values(self) -> Any:
        return self._complete().values()

    def items(self) -> Any:
        return self._complete().items()

    def copy(self) -> Fields:
        return self._complete()


class _Types(dict[str, GraphQLNamedType]):
    def __init__(self, schema: LazySchema) -> None:
        super().__init__(schema.type_map)
        self._schema = schema

    def get(self, name: str, default: Any = None) -> Any:
        type_ = super().get(name)
        return self._schema.find_type(name) or default if type_ is None else type_

    def __getitem__(self, name: str) -> GraphQLNamedType:
        type_: GraphQLNamedType | None = self.get(name)
        if type_ is None:
            raise KeyError(name)
        return type_

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and self.get(name) is not None

    def __iter__(self) -> Iterator[str]:
        return iter(self._schema.whole.type_map)

    def __len__(self) -> int:
        return len(self._schema.whole.type_map)

    def keys(self) -> Any:
        return self._schema.whole.type_map.keys()

    def values(self) -> Any:
        return self._schema.whole.type_map.values()

    def items(self) -> Any:
        return self._schema.whole.type_map.items()


class _CollectedTypes(TypeSet):
    """A set of types that also lists the new ones."""

    def __init__(self) -> None:
        super().__init__()
        self.new: list[GraphQLNamedType] = []

    def __setitem__(self, type_: GraphQLNamedType, value: None) -> None:
        super().__setitem__(type_, value)
        self.new.append(type_)


class LazySchema(GraphQLSchema):
    """A schema that makes its types when they are asked for. `owner_of` gives the id of the table that a type's name
    belongs to, if that is known. `common` gives the types that belong to no table."""

    def __init__(
        self,
        directives: Sequence[GraphQLDirective],
        owner_of: Callable[[str], int | None],
        common: Callable[[], Sequence[GraphQLNamedType]],
    ) -> None:
        super().__init__(directives=directives, assume_valid=True)
        self._owner_of, self._common = owner_of, common
        self._mutex, self._collected = threading.RLock(), _CollectedTypes()
        self._roots: list[RootFields] = []
        self._whole: GraphQLSchema | None = None
        self.type_map = _Types(self)

    def root(self, name: str, owners: Mapping[str, int], make: Callable[[int], Fields]) -> GraphQLObjectType | None:
        """A root type; None if it has no fields."""
        if not owners:
            return None
        root_type = GraphQLObjectType(name, {})
        root_type.__dict__["fields"] = fields = RootFields(owners, make, self._mutex, self._collect)
        self._roots.append(fields)
        dict.__setitem__(self.type_map, name, root_type)
        return root_type

    def _collect(self, fields: Fields) -> None:
        """Adds all types that the fields refer to. The caller holds the lock."""
        for field in fields.values():
            self._collected.collect_referenced_types(field.type)
            for argument in field.args.values():
                self._collected.collect_referenced_types(argument.type)
        self._add_new()

    def _add_new(self) -> None:
        for type_ in self._collected.new:
            dict.__setitem__(self.type_map, type_.name, type_)
        self._collected.new.clear()

    def find_type(self, name: str) -> GraphQLNamedType | None:
        """Builds a type."""
        owner = self._owner_of(name)
        with self._mutex:
            if owner is not None:
                for root in self._roots:
                    root.make(owner)
            else:
                for type_ in self._common():
                    self._collected.collect_referenced_types(type_)
                self._add_new()
        return dict.get(self.type_map, name) or self.whole.type_map.get(name)

    @property
    def whole(self) -> GraphQLSchema:
        """The schema with all types."""
        with self._mutex:
            if self._whole is None:
                self._whole = GraphQLSchema(
                    self.query_type,
                    self.mutation_type,
                    self.subscription_type,
                    directives=self.directives,
                    assume_valid=True,
                )
            return self._whole

    def get_implementations(self, interface_type: GraphQLInterfaceType) -> InterfaceImplementations:
        return self.whole.get_implementations(interface_type)

    def is_sub_type(self, abstract_type: GraphQLAbstractType, maybe_sub_type: Any) -> bool:
        if isinstance(abstract_type, GraphQLUnionType):
            return maybe_sub_type in abstract_type.types
        return abstract_type in maybe_sub_type.interfaces
