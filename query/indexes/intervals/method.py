"""The index method for overlaps.

    USING gist (room, during)        entry: key of room | level | position | row key

The parts that `=` compares stand in front, in their order. The first part whose values are intervals gives level and
position (query/_ext/rows/interval_grid.pyx), so a row has several entries. Further such parts are only rechecked.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import blake2b
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple, cast

from phantomdb.query._ext.rows import Grid
from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.indexes.intervals import classes
from phantomdb.query.indexes.intervals.classes import NULL_EXTENT, ONE_SIDED, STRUCTURE, Extent, IntervalClass, Line
from phantomdb.query.indexes.keys import OrderedKeys, Row
from phantomdb.query.indexes.method import SEARCH_COST, SEARCHED_SHARE, IndexMethod, Part, Search
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.values import BYTES, INT, Type
from phantomdb.query.values.keys import part_key

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.indexes.conditions import Condition

MAX_FRONT_BYTES = 64  # a longer value in front is replaced by its hash
ONE_SIDED_SHARE = 0.3
SKIPPING_COST = 2000.0  # of a search that passes every value of a part in front

_DECIDING_KEYS = ("kind", "is_padded", "collation")  # the attributes of a Type; sizes and lengths do not
_UNKEYED, _EQUALITY, _INEQUALITY = IntervalClass(), classes.EqualityClass(), classes.InequalityClass()


class Probe(NamedTuple):
    """The entries that begin with `front`, the first values in front, and overlap one of the extents."""

    front: Row
    extents: Sequence[Extent]


class Parts(list[Part]):
    """The parts of one index, with the roles that they have in its keys."""

    def __init__(self, parts: Iterable[Part]) -> None:
        super().__init__(parts)
        self.front = [at for at, part in enumerate(self) if part.operator_class and part.operator_class.is_in_front]
        self._front_keys = {at: part_key(self[at].type) for at in self.front}
        lines = [part.operator_class and part.operator_class.line(part.type) for part in self]
        self.interval = next((at for at, line in enumerate(lines) if line), None)
        self.line: Line = Line() if self.interval is None else lines[self.interval]
        self.grid = Grid(self.line.bits, self.line.has_only_points)

    def front_key(self, at: int, value: object) -> bytes | None:
        key = None if value is None else self._front_keys[at](value)
        return key if key is None or len(key) <= MAX_FRONT_BYTES else blake2b(key, digest_size=16).digest()

    def entries(self, values: Sequence[object]) -> list[Row]:
        front = tuple([self.front_key(at, values[at]) for at in self.front])
        value = None if self.interval is None else values[self.interval]
        return self.grid.entries(front, [NULL_EXTENT] if value is None else self.line.extents(value))

    def conflicts(self, operators: Sequence[str], values: Sequence[object]) -> Probe:
        """Returns the probe for the rows that may conflict with these values under an exclusion constraint."""
        front = tuple([self.front_key(at, values[at]) for at in self.front])
        if (at := self.interval) is None:
            return Probe(front, [NULL_EXTENT])
        return Probe(front, self.line.probes(operators[at], self[at].type, values[at]))


class Intervals(IndexMethod):
    name = STRUCTURE

    def parts(self, index: Index, table: Table) -> Parts:
        """Without a part of intervals the method leaves an index to the others, unless it is that of a constraint."""
        parts = super().parts(index, table)
        if not index.is_exclusion:
            is_of_use = any(part.operator_class not in (None, _EQUALITY) for part in parts)
            return Parts(parts if is_of_use else [Part(part.expression, None) for part in parts])
        operators = [column.exclusion for column in index.columns]
        has_intervals = not {"=", "<>"}.issuperset(operators)
        by_operator = {"=": _EQUALITY, "<>": _UNKEYED if has_intervals else _INEQUALITY}
        return Parts(
            Part(part.expression, by_operator.get(operator, part.operator_class))
            for part, operator in zip(parts, operators, strict=True)
        )

    def key_types(self, parts: Sequence[Part]) -> Sequence[Type]:
        return [*[BYTES] * len(cast("Parts", parts).front), INT, BYTES]

    def entries(self, parts: Sequence[Part], values: Sequence[object]) -> Iterable[Row]:
        return cast("Parts", parts).entries(values)

    def serves(self, part: Part, condition: Condition) -> bool:
        if not super().serves(part, condition):
            return False
        own, other = part.type, condition.arguments[0].type
        is_one_type = own.name == other.name or (own.is_primitive and other.is_primitive)
        has_same_keys = is_one_type and all(getattr(own, name) == getattr(other, name) for name in _DECIDING_KEYS)
        return has_same_keys or not part.operator_class.is_in_front

    def estimate(self, parts: Sequence[Part], conditions: Sequence[Condition]) -> tuple[float, float] | None:
        roles = cast("Parts", parts)
        front_count = len(list(takewhile({condition.part for condition in conditions}.__contains__, roles.front)))
        operators = {condition.operator for condition in conditions if condition.part == roles.interval}
        if roles.interval is None or not operators:
            return (SEARCHED_SHARE ** min(front_count, 2), SEARCH_COST) if front_count else None
        is_wide = operators <= parts[roles.interval].operator_class.wide_operators
        share = (ONE_SIDED_SHARE if is_wide else SEARCHED_SHARE) * (SEARCHED_SHARE if front_count else 1.0)
        return share, SEARCH_COST if front_count == len(roles.front) else SKIPPING_COST

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes]:
        roles: Parts = parts  # type: ignore[assignment]
        equal_keys, extents = {}, None
        for condition, values in searches:
            if condition.part in roles.front:
                equal_keys[condition.part] = roles.front_key(condition.part, values[0])
            elif condition.part == roles.interval and (extents is None or condition.operator not in ONE_SIDED):
                extents = roles.line.probes(condition.operator, condition.arguments[0].type, values[0])
        front = tuple(map(equal_keys.get, takewhile(equal_keys.__contains__, roles.front))) if equal_keys else ()
        if extents is None:
            extents = [(0, roles.line.last_point)]
        return roles.grid.row_keys(reader.suffixes, keys, front, extents)


register_index_method(Intervals())
register_operator_class(_EQUALITY)
