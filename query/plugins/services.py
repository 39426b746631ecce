"""What the core and other frontends need of a language, without knowing which frontend provides it.

A frontend registers a service as an entry point of the group phantomdb.services.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Protocol, overload

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.support import entry_points

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Function, StoredExpression, Table, Trigger
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.catalog.virtual import VirtualRows
    from phantomdb.query.context import Configuration
    from phantomdb.query.plans import plan
    from phantomdb.query.plans.builder import Builder
    from phantomdb.query.values import Type

GROUP = "phantomdb.services"


class Interpreter(Protocol):
    """Runs the bodies of users' functions in one session."""

    def call(self, function: Function, arguments: Sequence[Any], columns: Sequence[Type] | None) -> Any:
        """The function's value; with `columns`, the list of its rows."""

    def prepared(self, function: Function, catalog: Catalog) -> Callable[[Sequence[Any], Sequence[Type] | None], Any]:
        """call() for one function of this catalog."""

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Any, old: Any) -> Any:
        """The row that the trigger's function returns."""


class Inliner(Protocol):
    """Puts the bodies of users' functions in place of their calls, where that keeps the meaning of a plan."""

    def __call__(
        self,
        node: plan.Node,
        builder: Builder,
        catalog: Catalog,
        database: str,
        search_path: Sequence[str],
        rights: Rights,
    ) -> tuple[plan.Node, set[int]]:
        """The new plan, and the ids of the objects that the bodies use."""


class BoundChange(NamedTuple):
    """The plan of a change, and the ids of the relations that it names."""

    change: plan.Change
    used: tuple[int, ...]


class ChangeBinder(Protocol):
    """Binds an INSERT, UPDATE or DELETE for a frontend that compiles its own conditions."""

    def __call__(
        self,
        session: Any,
        text: str,
        types: Sequence[Type],
        condition: Callable[[Builder, Sequence[plan.Expression]], plan.Expression | None],
    ) -> BoundChange:
        """`types`: of the text's parameters. `condition` makes the WHERE from the columns of the changed relation."""


class Collection(Protocol):
    """What the import and the export of files use of a collection."""

    def find(self) -> Iterable[Mapping[str, object]]: ...
    def insert_many(self, documents: Iterable[Mapping[str, object]]) -> object: ...
    def delete_many(self, condition: Mapping[str, object], /) -> object: ...


class Validator(Protocol):
    """The compiled validator of a collection."""

    def check(self, document: Mapping[str, object]) -> None:
        """Raises a PhantomError if the document violates the validator."""

    def enforce(self, table: Table, document: Mapping[str, object], old: Mapping[str, object] | None) -> None:
        """check() for a write, as the table's level and action of validation want it. `old`: what it replaces."""


@overload
def service(name: Literal["interpreter"]) -> Callable[[Any], Interpreter]: ...
@overload
def service(name: Literal["settings"]) -> Callable[[Any], Configuration]: ...
@overload
def service(name: Literal["collections"]) -> Callable[[Any, str], Collection]: ...
@overload
def service(name: Literal["validator"]) -> Callable[[Mapping[str, object]], Validator]: ...
@overload
def service(name: Literal["change binder"]) -> ChangeBinder: ...
@overload
def service(name: Literal["virtual tables"]) -> Callable[[str], VirtualRows]: ...
@overload
def service(name: Literal["inliner"]) -> Inliner: ...
@overload
def service(name: Literal["inlined functions"]) -> Callable[[Catalog, StoredExpression], list[Function]]: ...


def service(name: str) -> Any:
    """What a frontend has registered under this name. The first three kinds take a session. Raises FeatureNotSupported
    if no installed frontend provides it."""
    return provided(name)


@cache
def provided(name: str) -> Any:
    """service() for a higher room, which states the interface itself."""
    if (found := entry_points.load(GROUP, name)) is None:
        raise FeatureNotSupported(f'no installed frontend provides "{name}"')
    return found
