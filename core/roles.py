"""What a session may do. Each role includes the ones before it.

    READER    read
    WRITER    change rows, take values of sequences, lock; make a collection by its first document, as in MongoDB
    ADMIN     change definitions (tables, collections, indexes, ...), use files on the database's machine

A program that has opened the database is its ADMIN. Other sessions get their role when they are created, and no
statement can change it. `Session.run`, `Session.define` and the fast statements check it for all languages.
"""
from __future__ import annotations

from enum import IntEnum

from phantomdb.core.errors import InvalidArgument


class Role(IntEnum):
    READER = 1
    WRITER = 2
    ADMIN = 3

    def __str__(self) -> str:
        return self.name.lower()

    @classmethod
    def named(cls, name: Role | str) -> Role:
        """Raises InvalidArgument."""
        if isinstance(name, Role):                           # each transaction of a client comes by here
            return name
        if str(name).upper() not in cls.__members__:
            raise InvalidArgument(f"a role is reader, writer or admin, not {name!r}")
        return cls[str(name).upper()]
