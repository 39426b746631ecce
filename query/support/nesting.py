"""Lets routines nest more deeply than one thread's stack allows.

    caller's thread    f(1) ... f(12)  ---> waits
    helper             f(13) ... f(24) ---> waits
    helper             f(25) ...

Python's limit of recursion belongs to the program, and a higher one would no longer protect the C stack. So a call that
finds the stack a third full continues in a helper thread. Only one of these threads runs at a time.
"""

from __future__ import annotations

import contextvars
import sys
from collections.abc import Callable
from typing import TypeVar

from phantomdb.core._ext.support import require_thread
from phantomdb.core.support.stopping import thread
from phantomdb.query.errors import StatementTooComplex
from phantomdb.query.support.budgets import charged_to, current_budget
from phantomdb.query.support.thread_locals import inherited_locals

T = TypeVar("T")
MOST_FRAMES = 300  # below a call. The rest of Python's usual 1,000 is for binding and running its statements.


def with_free_stack(function: Callable[[], T], stop: Callable[[], None]) -> T:
    """Returns function(), which gets most of a stack. `stop` must end it after Ctrl-C. Raises StatementTooComplex if
    the system gives no more threads."""
    try:
        sys._getframe(min(MOST_FRAMES, sys.getrecursionlimit() // 3))
    except ValueError:  # there are fewer frames
        pass
    else:
        return _in_helper(function, stop)
    return function()


def _in_helper(function: Callable[[], T], stop: Callable[[], None]) -> T:
    """The helper takes over what belongs to the caller's thread: context variables, budget, cancellation, sessions."""
    from phantomdb.query.support import interruptible

    require_thread()
    variables, budget = contextvars.copy_context(), current_budget()
    inherited = [(local, dict(vars(local))) for local in (thread, *inherited_locals())]
    has_begun = False

    def continued() -> T:
        nonlocal has_begun
        has_begun = True
        for local, values in inherited:
            vars(local).update(values)
        try:
            with charged_to(budget):
                return variables.run(function)
        finally:
            for local, _ in inherited:
                vars(local).clear()

    try:
        with charged_to(None):  # a budget is that of one thread at a time
            return interruptible.in_helper(continued, stop)
    except RuntimeError:
        if has_begun:
            raise
        raise StatementTooComplex("stack depth limit exceeded: the system gives no more threads") from None
