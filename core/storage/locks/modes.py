"""What can be locked, and the modes of locks, which are PostgreSQL's (its manual, "Explicit Locking").

A target is a kind and a key:

    "transaction"   a number                its owner holds it to the end; others wait for that in SHARE mode
    "turn"          an internal key         the queue of those who wait for one row
    "row"           bytes                   a key of get_for_update(), or a row whose lock the engine cannot take
    "relation"      an id                   a table or view
                    below 0                 the definition of an object: definition_of()
    "catalog"       bytes                   a name, or another part of the catalog that a definition relies on
    "advisory"      (database, numbers)     one number or two, which programs agree on
"""

from __future__ import annotations

from enum import IntEnum
from typing import Literal

AdvisoryKey = tuple[str, tuple[int, ...]]
Kind = Literal["transaction", "turn", "row", "relation", "catalog", "advisory"]
Target = tuple[Kind, int | bytes | AdvisoryKey]

KEY_TEXT_BYTES = 64


class Mode(IntEnum):
    ACCESS_SHARE = 1
    ROW_SHARE = 2
    ROW_EXCLUSIVE = 3
    SHARE_UPDATE_EXCLUSIVE = 4
    SHARE = 5
    SHARE_ROW_EXCLUSIVE = 6
    EXCLUSIVE = 7
    ACCESS_EXCLUSIVE = 8

    @property
    def label(self) -> str:
        """As in pg_locks."""
        return self.name.title().replace("_", "") + "Lock"


class RowMode(IntEnum):
    """Each has the value of the Mode that conflicts with the other three in the same way."""

    KEY_SHARE = Mode.ACCESS_SHARE
    SHARE = Mode.ROW_SHARE
    NO_KEY_UPDATE = Mode.EXCLUSIVE
    UPDATE = Mode.ACCESS_EXCLUSIVE


_CHART = (  # a line and a column for each mode; X: they conflict
    ".......X",
    "......XX",
    "....XXXX",
    "...XXXXX",
    "..XX.XXX",
    "..XXXXXX",
    ".XXXXXXX",
    "XXXXXXXX",
)
CONFLICTS = {
    mode: frozenset(other for other, sign in zip(Mode, line, strict=True) if sign == "X")
    for mode, line in zip(Mode, _CHART, strict=True)
}


def definition_of(number: int) -> int:
    """Returns the relation whose locks guard the definition of an object, where tables are sharded.

    A writer that has no intents in the root holds ROW EXCLUSIVE on it for each object whose rights it relies on. A
    change of the object takes SHARE. Locks on the table itself would not do: GRANT takes none, and a role has none."""
    return -1 - number


def is_definition(target: Target) -> bool:
    kind, key = target
    return kind == "relation" and isinstance(key, int) and key < 0


def described(target: Target) -> str:
    """The lock on `target`, for a message."""
    match target:
        case "transaction", _:
            return "the end of another transaction"
        case "advisory", (_, numbers):
            return f"the advisory lock {', '.join(map(str, numbers))}"
        case "catalog", _:
            return "an object that another transaction's DDL changes"
        case _ if is_definition(target):
            return "an object that another transaction relies on"
        case _, bytes(key):
            return f"the lock on key {key[:KEY_TEXT_BYTES]!r}{'...' if len(key) > KEY_TEXT_BYTES else ''}"
        case _:
            return "the lock on a table"
