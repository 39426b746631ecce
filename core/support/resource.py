"""The base class of objects that are open, and close when nothing refers to them."""

from __future__ import annotations

from typing import NoReturn


class Resource:
    """Base of databases, transactions, connections and subscriptions. They cannot be copied or pickled, because closing
    the copy would close the original."""

    __slots__ = ()

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"cannot pickle or copy a phantomdb.{type(self).__name__}; open the database where it is needed"
            " (phantomdb.connect() if another process uses it, too)"
        )
