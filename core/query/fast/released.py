"""The classes of statements that `phantomdb.plugin.fast` offered in 0.2.0. Only old_names.py refers to them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, NamedTuple, cast

from phantomdb.core._ext.rows.row_expressions import ParameterTypes
from phantomdb.core.plans import plan
from phantomdb.core.query.fast.parameters import parameter_count
from phantomdb.core.query.fast.statements import Apply, Parameters, Prepared, add_relations, direct_run
from phantomdb.core.query.result import Result

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.runs.statements import DirectRun
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.changes.programs import ChangeProgram
    from phantomdb.core.query.fast.prepared import PreparedQuery
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.values import Type


class FastStatement(Prepared):
    direct: DirectRun

    def __init__(self, catalog: Catalog, tag: str, is_exact: bool, empty: Result | None = None) -> None:
        self.catalog, self.tag, self.is_exact = catalog, tag, is_exact
        self.direct = direct_run(catalog, Result(tag=tag) if empty is None else empty)

    def add_relations(self, relations: Iterable[int]) -> None:
        add_relations(self.direct, relations)


class FastRead(FastStatement):
    def __init__(
        self, catalog: Catalog, tag: str, is_exact: bool, query: plan.Query, read: Callable[..., object]
    ) -> None:
        super().__init__(catalog, tag, is_exact, Result(query.names, tuple(one.type for one in query.columns), tag=tag))
        self.direct.query = cast("PreparedQuery", _Read(read))
        self.direct.fits = ParameterTypes([(None, True, 0, None, None)] * parameter_count(query.plan))


class _Read(NamedTuple):
    """A function of a transaction, parameters and the catalog's version, in the place of a query."""

    read: Callable[..., object]

    def rows(self, core: object, parameters: Parameters, _rows: object, version: object, _check: object) -> object:
        return self.read(core, parameters, version)


class RangeQuery:
    """For `isinstance`, which is now false of every read. A plug-in could not make one: the classes of its arguments
    were never offered."""


class FastQuery(FastStatement):
    def __init__(self, prepared: PreparedQuery, tag: str, fits: ParameterTypes) -> None:
        super().__init__(prepared.catalog, tag, True, Result(prepared.names, prepared.types, tag=tag))
        self.direct.query, self.direct.fits = prepared, fits


class FastChange(FastStatement):
    def __init__(
        self,
        catalog: Catalog,
        tag: str,
        is_exact: bool,
        table: int,
        apply: Apply,
        apply_many: Callable[..., int | None] | None = None,
        names: tuple[str, ...] | None = None,
        types: tuple[Type, ...] = (),
    ) -> None:
        super().__init__(catalog, tag, is_exact, Result(names or (), types, tag=tag))
        self.direct.table, self.direct.apply, self.direct.apply_many = table, apply, apply_many
        self.add_relations((table,))


class SessionChange(FastStatement):
    def __init__(
        self, catalog: Catalog, program: ChangeProgram, fits: ParameterTypes, read: object, fast: object
    ) -> None:
        super().__init__(catalog, program.tag, True)
        self._program, self._fits = program, fits

    def run(self, session: Session, parameters: Parameters) -> Result | None:
        if (values := self._fits(parameters)) is None:
            return None
        return session.run_statement(
            lambda rows: session.executor.change(self._program, rows, values) if self.is_for(rows.catalog) else None,
            target=self._program.table,
        )
