"""A filter as a tree of C nodes, tested on encoded documents without the GIL and without Python objects."""

from collections.abc import Callable
from typing import Self

from typing_extensions import Buffer

class Matcher:
    """A filter, built from a tree of tuples (frontends/document/filters/compiler.py). KeyError, TypeError, ValueError:
    the tree is invalid. `check` is called now and then during long tests, and ends them by raising."""

    def __new__(cls, tree: tuple[object, ...], check: Callable[[], None] | None = None) -> Self: ...
    def matches(self, document: Buffer, identity: Buffer | None = None) -> bool:
        """Whether an encoded object matches. `identity`: its encoded _id, if that is stored separately.
        CorruptionError: it is not an object. Exceptions of functions in the filter propagate."""
    def find(self, document: Buffer, identity: Buffer | None = None) -> int | None:
        """None: it does not match. Else the position, in the outermost array that the filter went through, of the
        element that matched; -1 where it went through none."""
    def select(self, documents: list[bytes]) -> list[int]:
        """The positions of those that match in a list of encoded objects, in one go without the GIL."""
