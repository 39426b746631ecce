"""Changes the Python functions of an open database."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from phantomdb.query.activity.backends import Backends
from phantomdb.query.python_functions.registered import PythonFunction, PythonFunctions, sql_name

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine


def set_functions(
    engine: QueryEngine, name: str, change: Callable[[tuple[PythonFunction, ...]], Iterable[PythonFunction]]
) -> None:
    """Replaces the functions of a name with what `change` makes of them. The scopes of all sessions change, so that no
    plan that was bound before is used again. May raise InvalidArgument."""
    name = sql_name(name)
    with engine.parts_lock:
        before = engine.functions or PythonFunctions()
        after = before.replacing(name, change(before.named(name)))
        if after is before:
            return
        engine.functions = after
        for backend in engine.shared(Backends).all():
            for session in backend.sessions:
                session.note_functions()
