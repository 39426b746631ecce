"""Source locations: the line of a program's own Python that has run a statement or raised an error."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from traceback import walk_stack, walk_tb
from types import FrameType

Frames = Iterable[tuple[FrameType, int]]
# The libraries call a program's code or are called by it, and are never where its author has to look.
_LIBRARIES = sys.stdlib_module_names | {"phantomdb", "graphql", "pydantic", "msgspec"}


def calling_place() -> str:
    """FILE:LINE of the program's innermost call in this thread; empty if there is none."""
    return next(_places(walk_stack(sys._getframe())), "")


def raising_place(error: BaseException | None) -> str:
    """FILE:LINE of the program's innermost frame that the error, or else its cause, has passed; empty if none. An
    installed package counts only if there is nothing else, since it is mostly a library that the program has called."""
    if error is None:
        return ""
    places = _places(reversed(list(walk_tb(error.__traceback__))))
    return min(places, key=lambda place: "-packages" in place, default="") or raising_place(error.__cause__)


def raising_module(error: BaseException) -> str:
    """The module with the `raise` statement."""
    frames = [frame for frame, _ in walk_tb(error.__traceback__)]
    return _module_of(frames[-1]) if frames else ""


def is_programs(module: str) -> bool:
    return bool(module) and module.partition(".")[0] not in _LIBRARIES


def _places(frames: Frames) -> Iterator[str]:
    return (f"{frame.f_code.co_filename}:{line}" for frame, line in frames if is_programs(_module_of(frame)))


def _module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", ""))
