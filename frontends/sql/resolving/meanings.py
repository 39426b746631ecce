"""What the binder notes while it binds a definition."""

from __future__ import annotations

from typing import Generic, TypeVar

from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.query.catalog.objects import SchemaObject
from phantomdb.query.plans import plan

T = TypeVar("T")


class ByIdentity(Generic[T]):
    """A mapping from nodes. Equal nodes at two places may mean different things."""

    def __init__(self) -> None:
        self._entries: dict[int, tuple[object, T]] = {}  # with the node, so that its id is not used again

    def __setitem__(self, node: object, value: T) -> None:
        self._entries[id(node)] = node, value

    def get(self, node: object) -> T | None:
        entry = self._entries.get(id(node))
        return None if entry is None else entry[1]


class Meanings:
    """Most keys are the fields of a node of the syntax tree. For one that is bound twice, the last note counts."""

    def __init__(self) -> None:
        self.values: ByIdentity[plan.Expression] = ByIdentity()  # of expressions; of a field's name, its row
        self.scopes: ByIdentity[Scope] = ByIdentity()  # in which a name or a `*` was looked up
        self.objects: ByIdentity[SchemaObject] = ByIdentity()  # that the name of a relation, function or operator means
        self.parameters: ByIdentity[int] = ByIdentity()  # for an argument that is converted: to which parameter, from 1
        self.columns: ByIdentity[list[str]] = ByIdentity()  # that an item of a SELECT list gives, or an INSERT fills
        self.typed: ByIdentity[plan.Literal] = ByIdentity()  # what an untyped literal of the plan has become
