"""Data frames and files in FROM: read_file('sale.parquet'), and the names of Database.register().

Their columns are known only once they are opened, so each run binds its statement again, and no plan with them is
cached or stored. Plans refer to them weakly: they last as long as the statement's `opened_frames`.
"""

from __future__ import annotations

import weakref
from collections.abc import Sequence
from typing import IO, TYPE_CHECKING, Any

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder, BaseQueryBinder, Running
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.given_files import FRAME_PATH, READERS, client_files, is_frame
from phantomdb.frontends.sql.syntax.parse import location_of
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue, UndefinedFunction
from phantomdb.query.loading.files import files
from phantomdb.query.loading.formats import Dialect
from phantomdb.query.loading.queried import Frame, frame_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.roles import Role

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

Rows = tuple[plan.FrameScan, NamedColumns]


def named_frame(queries: BaseQueryBinder, name: str, data: object, position: int | None) -> Rows:
    _running(queries, f'the data frame "{name}"', position)
    return _scan(queries, name, frame_of(data))


def read_file(binder: BaseExpressionBinder, name: str, arguments: Sequence[pg.Node], position: int | None) -> Rows:
    """Binds read_file(path, option => value, ...), or another of READERS. Raises InsufficientPrivilege if the path is
    one of the server, and the role is not the admin. Raises the errors of an import."""
    running = _running(binder.queries, f"{name}()", position)
    labels = [argument.get("NamedArgExpr", {}).get("name", "") for argument in arguments]
    known = Dialect.__struct_fields__
    if labels[:1] != [""] or not set(labels[1:]) <= set(known) or len(set(labels)) < len(labels):
        raise UndefinedFunction(
            f"{name}() takes a path, and then options by name, as in header => false: {', '.join(known)}",
            position=position,
        )
    path, *values = [_constant(binder, running, item.get("NamedArgExpr", {}).get("arg", item)) for item in arguments]
    if not isinstance(path, str):
        raise InvalidParameterValue(f"the path of {name}() is a text, not {path!r}", position=position)
    options: dict[str, Any] = {"kind": READERS[name], **dict(zip(labels[1:], values, strict=True))}
    given = None if (open_file := client_files.get()) is None else open_file(path, True)
    session = running.session
    if given is None:
        session.identity.require(Role.ADMIN, "use files of the server")
        session.backend.require_own_node()
    if is_frame(given):
        frame = frame_of(given)
    elif given is not None and path.startswith(FRAME_PATH):
        frame = frame_of(_uploaded(given))
    else:
        folder = session.engine.store.options.temporary_folder
        frame = files().frame(given or path, path, Dialect(**options), folder)
    session.notices += [note for note in frame.notes if note not in session.notices]
    return _scan(binder.queries, path, frame)


def _uploaded(file: IO[bytes]) -> object:
    """Reads a client's frame. Raises InvalidParameterValue if it is not valid Arrow."""
    import pyarrow as pa

    try:
        table = pa.ipc.open_stream(file.read()).read_all()
        table.validate(full=True)
    except (pa.ArrowException, OSError) as error:
        raise InvalidParameterValue(f"the data frame cannot be read: {error}") from None
    return table


def _running(queries: BaseQueryBinder, what: str, position: int | None) -> Running:
    if queries.running is None or queries.variables is not None:
        raise FeatureNotSupported(
            f"{what} cannot be part of a view, policy, function or other definition; CREATE TABLE AS keeps its rows",
            position=position,
        )
    return queries.running


def _constant(binder: BaseExpressionBinder, running: Running, node: pg.Node) -> object:
    value = binder.bind_typed(node)
    has_parameters = any(isinstance(part, plan.Parameter) for part in walk(value))
    if facts(value).columns or facts(value).traits & (SUBQUERY | ROUTINE) or (has_parameters and not running.values):
        raise FeatureNotSupported(
            "a file's columns must be known before the statement runs: give its path and options as constants",
            position=location_of(node),
        )
    return compile_expression(value, {}, EvaluationContext(running.values))(())


def _scan(queries: BaseQueryBinder, name: str, frame: Frame) -> Rows:
    queries.opened_frames.append(frame)
    columns = list(map(queries.builder.column, frame.types, frame.names))
    scanned = tuple([plan.ScanColumn(column, position) for position, column in enumerate(columns)])
    return plan.FrameScan(name, scanned, weakref.ref(frame)), [(column.name, column) for column in columns]
