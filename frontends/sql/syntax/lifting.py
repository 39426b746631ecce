"""Runs statements with constants in their text as statements with parameters, so that those that differ only in their
constants share one plan.

    SELECT word FROM t WHERE id = 4711 LIMIT 5        ->  SELECT word FROM t WHERE id = $1 LIMIT 5         [4711]
    INSERT INTO t VALUES (1, 'a'), (2, 'b')           ->  INSERT INTO t VALUES ($1, $2)        [(1, 'a'), (2, 'b')]
    SELECT DATE '2024-03-01', 1.19                    ->  SELECT DATE $1, (+$2::numeric(3,2))      ['2024-03-01', 1.19]

Our parser, unlike PostgreSQL's server, takes a parameter after the name of a type. A fraction is of a type with just
its digits; where that type matters, it stands in the text, by which plans are cached. The sign keeps the cast from
naming a column or declaring its modifiers.

../_ext/sql_text.pyx finds the constants, and ../liftable.py decides once for each shape which may be lifted.
A plain one is lifted once it has had a second value. A nested one is often an option with few values, such as a unit or
a period, each of which is worth its own plan; so those are lifted only when they keep changing.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from decimal import Decimal
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql._ext import parameter_values, passed_types
from phantomdb.frontends.sql.parameters import PLAIN, Parameters, are_among, parameter_types
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query import context
from phantomdb.query.errors import QueryError
from phantomdb.query.plans.builder import decimal_type
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.query.state.settings import Scope
    from phantomdb.query.values.casts import Caster

Constant = int | Decimal | str | bool | None  # as sql_text reads it from a text
TEXTS_MAX = 100  # of one template, by its fixed values
LONG_LIST = 1000  # constants in a list that goes as one parameter
DIFFERENT_TEXTS = 8  # of one shape, from which on its nested constants are lifted
TESTED_CHARACTERS = 1000  # of a typed literal; an error in a longer one shows only if the run needs its value
_Replacement = tuple[int, int, str]  # the start and stop of a span of bytes, and the ASCII text that takes its place
_ARRAY_OF_ARRAYS = re.compile(r"\s*\{\s*\{")


class Liftable(NamedTuple):
    """What the analysis of a shape finds. Constants are given by their numbers."""

    constants: frozenset[int] = frozenset()  # those that may be parameters
    parameter_count: int = 0  # that the text has already
    arrays: frozenset[int] = frozenset()  # those that are read as arrays
    nested: frozenset[int] = frozenset()
    shown: frozenset[int] = frozenset()  # those that must keep their types, even as fractions
    readers: Mapping[int, Caster] = {}  # of the typed literals that can be invalid
    intervals: frozenset[int] = frozenset()  # among those
    inserted: frozenset[int] = frozenset()  # the values of INSERT ... VALUES


_NOTHING = Liftable()


class GeneralText(NamedTuple):
    """A text in which further parameters follow the `parameter_count` that it had. They replace those of the
    `constants` of its `shape` that are `free`. `texts`: the typed literals among those that must reach their casts as
    texts; read as an interval before, the '1' of INTERVAL '1' DAY would be a second. `serves`: whether the text also
    stands for a statement with other free constants; None: it always does."""

    text: str
    parameter_count: int
    shape: str
    constants: Sequence[Constant]
    free: tuple[int, ...]
    texts: Collection[int]
    serves: Callable[[Sequence[Constant]], bool] | None

    @property
    def values(self) -> list[Constant]:
        return [self.constants[index] for index in self.free]


class Template:
    """The statements of one shape. `free`: which of their constants are parameters; the others stay in the text, where
    the planner can use their values. `first`: the hashes of the first statement's constants. `liftable` None: it has
    not been analysed, since all statements have had those."""

    def __init__(self, first: Sequence[int], liftable: Liftable | None = None, free: Collection[int] = ()) -> None:
        self._first, self._liftable, self.free = first, liftable, tuple(sorted(free))
        self._seen: set[frozenset[tuple[int, int]]] = set()  # of each text, the nested constants that have changed
        found = liftable or _NOTHING
        self.parameter_count = found.parameter_count
        self._arrays, self._shown = found.arrays.intersection(free), sorted(found.shown.intersection(free))
        self._readers = {index: found.readers[index] for index in self.free if index in found.readers}
        self._intervals = found.intervals.intersection(free)
        self._tested = self._readers.keys() - (found.inserted - self._intervals)  # a run reads those in any case
        self._fixed: Sequence[int] = range(len(first))
        self._watched: Sequence[int] = self._fixed
        if liftable is not None:
            self._fixed = tuple([index for index in self._fixed if index not in free])
            self._watched = tuple([index for index in self._fixed if index in liftable.constants])
        self._texts: Bounded[tuple[str, ...], str] = Bounded(TEXTS_MAX)

    def takes(self, constants: Sequence[Constant], scope: Scope) -> bool:
        """Returns whether there are parameters, and these constants can be their values. '{{1}}'::integer[] has as many
        dimensions as its text, which a parameter cannot have. An invalid typed literal must be bound, since it is an
        error even if no row needs its value."""
        if self._arrays and any(_ARRAY_OF_ARRAYS.match(str(constants[index])) for index in self._arrays):
            return False
        if self._tested and self._invalid(self._tested_of(constants), constants, scope) is not None:
            return False
        return bool(self.free)

    def general(self, original: str, shape: str, constants: Sequence[Constant], scope: Scope) -> GeneralText:
        """Returns text(), with what a protocol needs to run further statements of the shape without this template."""
        digits = self._digits(constants)

        def serves(others: Sequence[Constant]) -> bool:
            return self._digits(others) == digits and self.takes(others, scope)

        text, test = self.text(original, constants), serves if digits or self._tested or self._arrays else None
        texts = self._intervals.union(self._tested_of(constants))
        return GeneralText(text, self.parameter_count, shape, constants, self.free, texts, test)

    def after(self, constants: Sequence[Constant], analyse: Callable[[], Liftable]) -> Template:
        """Returns the template once it has seen these constants: this one, or one with more parameters."""
        changed = {index for index in self._watched if hash(constants[index]) != self._first[index]}
        if not changed:
            return self
        liftable = self._liftable or analyse()
        changed &= liftable.constants
        if nested := changed & liftable.nested:
            self._seen.add(frozenset([(index, hash(constants[index])) for index in nested]))
            if len(self._seen) + 1 >= DIFFERENT_TEXTS:
                changed.update([index for seen in list(self._seen) for index, _ in seen])
            else:
                changed -= nested
        if not changed and self._liftable is not None:
            return self
        template = Template(self._first, liftable, changed.union(self.free))
        template._seen = self._seen
        return template

    def text(self, original: str, constants: Sequence[Constant]) -> str:
        """Returns the text with parameters, which follow its own. It is the same for the same fixed constants, and
        the same digits of shown fractions."""
        key = tuple([str(constants[index]) for index in self._fixed])  # 1.0 equals 1.00
        if self._shown:
            key += tuple(self._digits(constants).values())
        text = self._texts.get(key)
        if text is None:
            text = _replaced(original, self._replacements(original, constants))
            self._texts.put(key, text)
        return text

    def position_of(self, error: QueryError, original: str, constants: Sequence[Constant], scope: Scope) -> int | None:
        """Returns the position in the original text of an error of the text with parameters; characters from 1."""
        if error.position is not None:
            return _original_position(original, self._replacements(original, constants), error.position)
        if (index := self._invalid(self._readers, constants, scope)) is None:
            return None
        return len(original.encode()[: sql_text.constants(original)[index][0]].decode()) + 1

    def _tested_of(self, constants: Sequence[Constant]) -> list[int]:
        """Returns the typed literals that are read before a run. To read a long document or vector twice would nearly
        double the time of its statement."""
        return [index for index in self._tested if len(str(constants[index])) <= TESTED_CHARACTERS]

    def _invalid(self, among: Iterable[int], constants: Sequence[Constant], scope: Scope) -> int | None:
        """Returns the first of these typed literals that is no value of its type."""
        with context.use(context.StatementContext(timezone=scope.timezone, styles=scope.styles)):
            for index in among:
                try:
                    self._readers[index](constants[index])
                except QueryError:
                    return index
        return None

    def _digits(self, constants: Sequence[Constant]) -> dict[int, str]:
        """Returns the type of each shown fraction."""
        shown = [(index, constants[index]) for index in self._shown]
        return {index: str(decimal_type(value)) for index, value in shown if isinstance(value, Decimal)}

    def _replacements(self, original: str, constants: Sequence[Constant]) -> list[_Replacement]:
        spans, digits = sql_text.constants(original), self._digits(constants)
        return [
            (*spans[index], f"(+${number}::{digits[index]})" if index in digits else f"${number}")
            for number, index in enumerate(self.free, self.parameter_count + 1)
        ]


class LongLists:
    """A statement with long lists in its text. Each list becomes one parameter: the plan need not hold its constants.

    SELECT word FROM t WHERE id IN (1, 2, ...)    ->    SELECT word FROM t WHERE id IN ($1)    [[1, 2, ...]]
    """

    def __init__(self, original: str, lists: Sequence[tuple[int, int, list[Constant]]]) -> None:
        self._original = original
        self._replacements = [(start, stop, f"${number}") for number, (start, stop, _) in enumerate(lists, 1)]
        self.text, self.lists = _replaced(original, self._replacements), [items for _, _, items in lists]

    @contextmanager
    def placing(self) -> Iterator[None]:
        """Errors raised inside it get their position in the original text."""
        try:
            yield
        except QueryError as error:
            if error.position is not None:
                error.position = _original_position(self._original, self._replacements, error.position)
            raise


def long_lists(text: str) -> LongLists | None:
    """Returns the statement with a parameter for each long list of constants, or None if it has no such lists."""
    lists = [item for item in sql_text.lists(text, LONG_LIST) if _has_one_class(item[2])]
    return LongLists(text, lists) if lists and len(sql_text.statements(text)) == 1 else None


def with_parameter_lists(statement: Statement, parameters: Parameters) -> tuple[Statement, list[object]] | None:
    """Does what long_lists() does for long lists of parameters, IN (?, ?, ...), as SQLAlchemy writes them. Returns the
    statement with one parameter for each list, and its values; or None if it has no such lists."""
    if len(parameters) < LONG_LIST or statement.word not in ("", "SELECT", "WITH", "UPDATE", "DELETE", "INSERT"):
        return None
    parameter_types(statement.parameters, *passed_types(parameters))  # each must have a value
    values, replaced = parameter_values(statement.parameters, parameters), []
    for start, stop, numbers in statement.parameter_lists():
        items = [values[number - 1] for number in numbers]
        if len(items) >= LONG_LIST and _has_one_class(items) and are_among(PLAIN, set(map(type, items))):
            values.append(items)
            replaced.append((start, stop, len(values)))
    return (statement.with_parameters(replaced, len(values)), values) if replaced else None


def _has_one_class(items: Sequence[object]) -> bool:
    classes = set(map(type, items)) - {None.__class__}
    return len(classes) == 1 or classes == {int, Decimal}


def unified(rows: Sequence[tuple[Constant, ...]]) -> Sequence[tuple[Constant, ...]]:
    """Returns the rows, with Decimal for whole numbers in columns that have decimals, too: one class for each
    column."""
    columns = list(zip(*rows, strict=True))
    mixed = [number for number, column in enumerate(columns) if {int, Decimal} <= set(map(type, column))]
    for number in mixed:
        columns[number] = tuple([Decimal(value) if value.__class__ is int else value for value in columns[number]])
    return list(zip(*columns, strict=True)) if mixed else rows


def _replaced(text: str, replacements: Sequence[_Replacement]) -> str:
    data, pieces, copied = text.encode(), list[bytes](), 0
    for start, stop, parameter in replacements:
        pieces += [data[copied:start], parameter.encode()]
        copied = stop
    return b"".join([*pieces, data[copied:]]).decode()


def _original_position(original: str, replacements: Sequence[_Replacement], position: int) -> int:
    """Returns the position in the original text of one in the text that _replaced() makes; characters from 1."""
    offset, longer = len(_replaced(original, replacements)[: position - 1].encode()), 0
    for start, stop, parameter in replacements:
        begin = start - longer
        if offset < begin:
            break
        end = begin + len(parameter)
        if offset < end:
            offset = begin
            break
        longer = stop - end
    return len(original.encode()[: offset + longer].decode(errors="ignore")) + 1
