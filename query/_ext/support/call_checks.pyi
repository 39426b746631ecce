"""Stops a statement between two calls of functions, or in the middle of a long one."""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Protocol

from phantomdb.query.context import StatementContext
from phantomdb.query.support.watchdog import threads as threads

class _Limit(Protocol):
    @property
    def deadline(self) -> float | None: ...
    def check_unless_caught(self) -> None:
        """Raises if the work must stop. Any thread may call it. The error's class must need no arguments."""

class enforcing:  # noqa: N801 - named as in contextlib
    """Inside this block, a long call of a built-in function ends with the error of `limit`. With None the outer block
    goes on. `is_one_call`: the block only computes a value, so its many short calls count as one. Any other block is
    that of a statement, whose Cancellation takes over the cancel of a fast statement that has just given up."""

    def __init__(self, limit: _Limit | None, is_one_call: bool = False) -> None: ...
    @property
    def limit(self) -> _Limit: ...
    def __enter__(self) -> None: ...
    def __exit__(self, *error: object) -> None: ...

class use:  # noqa: N801 - named as in contextlib
    """Makes `context` the current one inside a `with` block. It is compiled so that Ctrl-C cannot come between the
    change and the block, which would leave the context to later statements."""

    def __init__(self, context: StatementContext) -> None: ...
    def __enter__(self) -> None: ...
    def __exit__(self, *error: object) -> None: ...

class ThreadLimits:
    """What ends the work of one thread. Any thread may use it."""

    @property
    def block(self) -> enforcing | None:
        """The innermost one."""

    @property
    def clock(self) -> Callable[[], float]:
        """Gives the thread's processor time."""

    @property
    def is_busy(self) -> bool:
        """Whether the thread is in a block or in a fast statement."""

    def must_give_up(self) -> bool:
        """Whether it runs a fast statement that is cancelled, or whose time is over."""

    def cancel_fast(self, session: object) -> None:
        """Cancels the fast statement that it runs, if that is one of `session`."""

    def call(self, modules: tuple[str, ...], excluded: tuple[str, ...]) -> object:
        """An object that stays the same during the thread's present call into `modules`; None if it runs other code.
        Each name ends with a dot, and includes the modules below it."""

    def interrupt(
        self,
        modules: tuple[str, ...],
        excluded: tuple[str, ...],
        call: object,
        block: enforcing | None,
        error: type[BaseException],
    ) -> None:
        """Raises `error` in the thread, if that is still in this call and this block."""

statement: ContextVar[StatementContext | None]  # the one that runs

def check_call() -> None:
    """The check with which each call of a function ends."""

def forget_other_threads() -> None:
    """For a forked child, whose one thread also has a new clock."""
