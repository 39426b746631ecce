"""Generators that yield inside a `with` block, found by inspection of the call stack.

A generator shares its caller's context variables, and Python reports neither a yield nor a `break` in the caller. So
only the generator's frame tells whether the running code stands inside the block.
"""

from __future__ import annotations

from opcode import opmap
from types import FrameType

_ASYNC_GENERATOR, _GENERATOR = 0x200, 0x20  # as in inspect, which is slow to import
_RESUME, _AFTER_AWAIT = opmap["RESUME"], 3
_ENTERING = frozenset({"__enter__", "__aenter__", "enter_context", "enter_async_context"})
# These modules run a generator as a context manager: its yield stands for the body of the block.
_MANAGERS = frozenset({"contextlib", "_pytest.fixtures", "pytest_asyncio.plugin"})


def generator_of_block(frame: FrameType | None) -> tuple[FrameType | None, bool]:
    """Takes the frame that is entering a block. Returns the frame of the generator that has the `with` statement, if
    its caller stays outside of the block, and whether the statement is in a generator that is a context manager."""
    is_managed = False
    while frame is not None:
        if _is_generator(frame):
            driver = frame.f_back
            while driver is not None and _is_generator(driver):  # a manager may delegate to another generator
                driver = driver.f_back
            if driver is None or driver.f_globals.get("__name__") not in _MANAGERS:
                return frame, False
            frame, is_managed = driver, True
        elif frame.f_code.co_name in _ENTERING:
            frame = frame.f_back
        else:
            break
    return None, is_managed


def _is_generator(frame: FrameType) -> bool:
    return bool(frame.f_code.co_flags & (_GENERATOR | _ASYNC_GENERATOR))


def has_yielded(generator: FrameType) -> bool:
    """Whether the generator is suspended at a yield, rather than running or at an await."""
    if generator.f_back is not None:
        return False
    if generator.f_code.co_flags & _GENERATOR:
        return True
    code, at = generator.f_code.co_code, generator.f_lasti
    if code[at] != _RESUME:  # versions of Python differ in whether the frame has passed the yield
        at += 2
    return code[at + 1] & 3 != _AFTER_AWAIT
