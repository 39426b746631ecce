"""Finds the tokens of a node in a statement, and puts pieces in their place. Tokens are known by their indexes."""

from __future__ import annotations

from bisect import bisect_left
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING

from phantomdb.frontends.sql._ext import are_alike
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, nodes_in, part
from phantomdb.query.catalog.resolved import Piece
from phantomdb.query.support.long_calls import check_call

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_BRACKETS = {"(": 1, "[": 1, ")": -1, "]": -1}
_AFTER_ITEMS = frozenset(
    ", FROM WHERE GROUP HAVING WINDOW UNION INTERSECT EXCEPT ORDER LIMIT OFFSET FETCH FOR ON RETURNING".split()
)


class Edits:
    """The edits of the text between two locations; without `stop`, up to the end of the statement."""

    def __init__(self, statement: Statement, start: int, stop: int | None) -> None:
        self.statement, self._tokens, self._data = statement, statement.tokens, statement.text.encode()
        self._start = statement.written_at(start)
        self._stop = len(self._data) if stop is None else statement.written_at(stop)
        self._end = len(self._tokens) if stop is None else self.at(stop)
        self._edits: list[tuple[int, int, int, tuple[str | Piece, ...]]] = []  # start, stop, order, pieces

    def at(self, location: int | None) -> int:
        return bisect_left(self._tokens, location or 0, key=itemgetter(1))

    def word(self, index: int) -> str:
        """Returns a token in capitals; "" for a constant. The end of the text counts as a closing parenthesis."""
        return self._tokens[index][0].upper() if index < self._end else ")"

    def name(self, first: int, parts: int = 1) -> tuple[int, int]:
        """Returns the first and the last token of a constant, or of a name with so many parts."""
        last = first - 2
        for _ in range(parts):
            last += 2
            while not self.word(last) and not self.word(last + 1):  # a text that goes on in the next line
                last += 1
            last += 2 * (self.word(last + 1) == "UESCAPE")
        return first, last

    def closing(self, index: int) -> int:
        """Returns the token that closes the first bracket from `index` on."""
        depth = 0
        while (depth := depth + _BRACKETS.get(self.word(index), 0)) > 0 or self.word(index) not in (")", "]"):
            index += 1
        return index

    def end_of_item(self, index: int) -> int:
        """Returns the last token of the item that begins at `index`, in a SELECT list or in parentheses."""
        while True:
            word, before = self.word(index), self.word(index - 1)
            is_name = before in ("AS", ".") and self.word(index - 2) not in ("AS", ".") and word != ","
            is_inside = f"{before} {word}" in ("DISTINCT FROM", "WITHIN GROUP", "COLLATION FOR")
            if word in (")", "]") or (word in _AFTER_ITEMS and not is_name and not is_inside):
                return index - 1
            index = (self.closing(index) if word in _BRACKETS else index) + 1

    def span(self, node: pg.Node) -> tuple[int, int] | None:
        """Returns the first and the last token of an expression. A syntax tree does not tell where one ends, so the
        parser is asked for the shortest text with the same tree."""
        bodies = [body for inner in nodes_in(node) if isinstance(body := part(inner)[1], dict)]
        known = self.at(max(body.get("location", 0) for body in bodies))
        first, depth = self.at(location_of(node)), 0
        for last in range(first, self._end):
            if (depth := depth + _BRACKETS.get(self.word(last), 0)) < 0:
                if self.word(first - 1) != "(":
                    break
                first, depth = first - 1, 0
            if last >= known and not depth and self.word(last + 1) != "WITHOUT":
                check_call()
                found = self.statement.expression_between(self._tokens[first][1], self._tokens[last][2])
                if found is not None and are_alike(found, node):
                    return first, last
        return None

    def _bytes(self, first: int, last: int, has_gap: bool) -> tuple[int, int]:
        start = self._tokens[first - 1][2] if has_gap else self._tokens[first][1]
        return self.statement.written_at(start), self.statement.written_at(self._tokens[last][2])

    def written(self, first: int, last: int, *, has_gap: bool = False) -> str:
        """Returns the user's text of some tokens. `has_gap`: with the blanks before them."""
        return self._data[slice(*self._bytes(first, last, has_gap))].decode()

    def replace(self, first: int, last: int, *pieces: str | Piece, has_gap: bool = False) -> None:
        self._edits.append((*self._bytes(first, last, has_gap), -len(self._edits), pieces))

    def before(self, index: int, *pieces: str | Piece) -> None:
        """Inserts pieces. Of several at one place, before or after a token, the later ones are nearer to it."""
        place = self.statement.written_at(self._tokens[index][1]) if index < self._end else self._stop
        self._edits.append((place, place, len(self._edits), pieces))

    def after(self, index: int, *pieces: str | Piece) -> None:
        self.replace(index + 1, index, *pieces, has_gap=True)

    def pieces(self) -> tuple[str | Piece, ...]:
        found: list[str | Piece] = []
        done = self._start
        for start, stop, _, pieces in sorted(self._edits, key=itemgetter(0, 1, 2)):
            if start >= done:  # else it is inside a part that was replaced
                found += [self._data[done:start].decode(), *pieces]
                done = stop
        found.append(self._data[done : self._stop].decode().rstrip())
        found[0] = str(found[0]).lstrip()
        joined: list[str | Piece] = []
        for is_text, run in groupby(filter(None, found), lambda piece: isinstance(piece, str)):
            items = list(run)
            joined += ["".join(map(str, items))] if is_text else items
        return tuple(joined)
