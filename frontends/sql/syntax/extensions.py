"""Takes out of a statement's text what PostgreSQL's parser does not know.

- parameters as `?`, `:1` or `:name` become $1, $2, ...; after a value `?` stays the operator of jsonb
- AS OF SYSTEM TIME after a table's name: `ParserText.as_of`, by the location of the name
- [NOT] ENFORCED of a constraint: `ParserText.not_enforced`, the locations of the constraints
- COLLECTION for TABLE: `ParserText.is_collection`
- fields of documents as columns of an index, of FOREIGN KEY and of REFERENCES: (address.zip)
- a parameter as the file of COPY: a text of MARK and its number
- ISOLATION LEVEL SNAPSHOT for REPEATABLE READ
- PARTITION BY HASH and REMOVE PARTITIONING in ALTER TABLE: a constraint with the name SHARD_KEY
- CREATE DATABASE IF NOT EXISTS: an option of CREATE DATABASE
- a comment between the lines of one text, which PostgreSQL allows and libpg_query does not

A location is a byte of the text that the parser sees. `written` is a byte of the user's text.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Collection, Container

from msgspec import Struct, field

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure, UndefinedParameter
from phantomdb.query.values.numbers import capped_int

MAX_PARAMETERS = 65_535
# Marks placeholders in names and texts for the parser; statements that have such may not contain it.
MARK = "\x01"
SHARD_KEY = MARK + "spread"

# What may need editing; most statements have nothing of it and go to the parser as they are.
# It is matched against the text in upper case, and each branch begins with a literal: both make the search quick.
_OURS = re.compile(
    rb"\?|AS\s+OF\b|ENFORCED\b|COLLECTION\b|SNAPSHOT\b|DATABASE\s+IF\s+NOT\b|'\s*--|HASH\b|PARTITIONING\b"
)
_COLON = re.compile(rb":(?<!::)[^:]")  # not that of a cast
_OPEN_SLICE = re.compile(r"\[\s*:\w")
_DEFINITION = re.compile(rb"CREATE|ALTER", re.IGNORECASE)
# After a value: an operator of jsonb that has a question mark, or the characters up to the next one.
_OPERATOR = re.compile(rb"@\?|\??[^?]*")
# Words after which a value begins. After any other word, `?` is an operator of jsonb and `:` belongs to a slice.
_BEFORE_OPERAND = frozenset(
    b"""
    ALL AND ANY ARRAY AS ASC BETWEEN BOTH BY CASE COLLATE DEFAULT DESC DISTINCT DO ELSE ESCAPE EXCEPT FETCH FOR FROM
    FULL HAVING ILIKE IN INTERSECT INTO IS JOIN LEADING LIKE LIMIT NOT OFFSET ON ONLY OR ORDER OVERLAPS RETURNING SELECT
    SIMILAR SOME SYMMETRIC TABLE THEN TO TRAILING UNION USING VARIADIC WHEN WHERE WITH""".split()
)
# The same for words that are also names of columns: those behind a certain word, and those that begin a window's frame.
_BEFORE_OPERAND_BEHIND = {b"FIRST": b"FETCH", b"NEXT": b"FETCH", b"TIME": b"SYSTEM", b"ZONE": b"TIME"}
_FRAMES = (b"ROWS", b"RANGE", b"GROUPS")
# The tokens at which an edit may begin, outside definitions.
_EDITED_WORDS = frozenset({b":", b"AS", b"SNAPSHOT"})
_EDITED_KINDS = frozenset({sql_text.PARAMETER, sql_text.OPERATOR, sql_text.TEXT})
_BEFORE_COLLECTION = (b"ON", b"TEMP", b"TEMPORARY", b"UNLOGGED")
_WITH_CONSTRAINTS = frozenset({b"TABLE", b"COLLECTION", b"DOMAIN", b"SCHEMA"})
_CONSTRAINTS = (b"CHECK", b"FOREIGN", b"REFERENCES", b"UNIQUE", b"PRIMARY", b"EXCLUDE", b"CONSTRAINT")
_AFTER_EXCLUDE = (b"(", b"USING")
_BEFORE_NAME = (b".", b"::", b"REFERENCES", b"CONSTRAINT", b"INDEX", b"TO", b"COLLATE", b"TABLESPACE")


class ParserText(Struct):
    """The text for the parser, and what was taken out of it. `moves`: (byte of the parser's text, byte of the user's
    text) wherever their distance changes."""

    text: str
    moves: list[tuple[int, int]] = field(default_factory=lambda: [(0, 0)])
    parameters: tuple[int | str, ...] = ()
    as_of: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    not_enforced: set[int] = field(default_factory=set)
    is_collection: bool = False


def without_ours(text: str) -> ParserText:
    """Returns the text for the parser. Raises SyntaxFailure, UndefinedParameter or FeatureNotSupported, whose
    position is a byte of the user's text."""
    data = text.encode()
    may_be_ours = _OURS.search(data.upper()) is not None or (b"." in data and _DEFINITION.match(data) is not None)
    has_colon = _COLON.search(data) is not None
    if not (may_be_ours or has_colon or b"$" in data):
        return ParserText(text)
    tokens = sql_text.tokens(text)
    if not may_be_ours and not (has_colon and any(data[start:stop] == b":" for _, start, stop in tokens)):
        used = dict.fromkeys([data[start:stop] for kind, start, stop in tokens if kind == sql_text.PARAMETER])
        if not used or (len(used) <= MAX_PARAMETERS and _are_in_order(used) and not _is_copy(data, tokens)):
            return ParserText(text, parameters=tuple(range(len(used))))
    return _Editor(data, tokens).run()


def _are_in_order(parameters: Collection[bytes]) -> bool:
    """Returns whether they are $1, $2, ..., as drivers write them and as the parser is to see them."""
    return list(parameters) == [b"$%d" % number for number in range(1, len(parameters) + 1)]


def _is_copy(data: bytes, tokens: list[tuple[int, int, int]]) -> bool:
    _, start, stop = tokens[0]
    return data[start:stop].upper() == b"COPY"


def placeholders(text: str) -> list[tuple[int, int, int | str]]:
    """Returns (first byte, end, index or name) of each parameter in the text of one statement."""
    editor = _Editor(text.encode(), sql_text.tokens(text))
    editor.run()
    return editor.placeholders


def with_named_subscripts(text: str, names: Container[str]) -> str:
    """Turns `tags[:n]` into `tags[(:n)]` if a parameter has that name. Otherwise it stays a slice, as in PostgreSQL."""
    if not _OPEN_SLICE.search(text):
        return text
    data, tokens = text.encode(), sql_text.tokens(text)
    for index in reversed(range(len(tokens) - 2)):
        (_, at, _), (_, colon, _), (_, start, stop) = tokens[index : index + 3]
        if data[at] == ord("[") and data[colon:start] == b":" and data[start:stop].decode() in names:
            data = b"%s(%s)%s" % (data[:colon], data[colon:stop], data[stop:])
    return data.decode()


def is_commented_gap(gap: bytes) -> bool:
    """Whether the gap between two quoted texts has comments, and only such as let the second continue the first."""
    return b"--" in gap and all(line.lstrip()[:2] in (b"", b"--") for line in gap.splitlines())


class _Editor:
    """Goes through the tokens of one statement and writes the text that the parser is to see."""

    def __init__(self, data: bytes, tokens: list[tuple[int, int, int]]) -> None:
        self.data, self.tokens = data, tokens
        self.words = [
            data[start:stop].upper() if kind in (sql_text.WORD, sql_text.MARK, sql_text.OPERATOR) else b""
            for kind, start, stop in tokens
        ]
        self.parsed = ParserText("")
        self.numbers: dict[int | str, int] = {}  # index or name of a parameter -> its number
        self.placeholders: list[tuple[int, int, int | str]] = []
        self.is_definition = self.words[0] in (b"CREATE", b"ALTER", b"DROP", b"COMMENT")
        self._out: list[bytes] = []
        self._size = self._copied = 0

    def run(self) -> ParserText:
        index, subscripts = 0, [False]  # for each open bracket, whether it is a subscript's
        while index < len(self.tokens):
            word = self.words[index]
            if word in (b"(", b"["):
                subscripts.append(word == b"[" and self._is_behind_operand(index))
            elif word in (b")", b"]") and len(subscripts) > 1:
                subscripts.pop()
            if self.is_definition or word in _EDITED_WORDS or self.tokens[index][0] in _EDITED_KINDS:
                index = self._edited(index, subscripts[-1])
            index += 1
        self._copy(len(self.data))
        self.parsed.text = b"".join(self._out).decode()
        self.parsed.parameters = tuple(self.numbers)
        return self.parsed

    def _copy(self, stop: int) -> None:
        """Copies the text up to `stop`."""
        self._out.append(self.data[self._copied : stop])
        self._size += stop - self._copied
        self._copied = stop

    def _replace(self, start: int, stop: int, text: bytes) -> None:
        self._copy(start)
        self._out.append(text)
        self._size, self._copied = self._size + len(text), stop
        self.parsed.moves.append((self._size, stop))

    def _location(self, written: int) -> int:
        """Returns where a copied byte is in the parser's text."""
        parsed, start = next(move for move in reversed(self.parsed.moves) if move[1] <= written)
        return parsed + written - start

    def _edited(self, index: int, in_subscript: bool) -> int:
        """Edits what begins with a token, if it is ours. Returns the index of the last token that it handled."""
        kind, start, stop = self.tokens[index]
        word = self.words[index]
        if kind == sql_text.PARAMETER:
            self._parameter(start, stop, capped_int(self.data[start + 1 : stop].decode() or "0") - 1)
        elif kind == sql_text.OPERATOR and b"?" in word and not self._is_named_operator(index):
            self._question_marks(index)
        elif word == b":" and index + 1 < len(self.tokens) and self.tokens[index + 1][1] == stop:
            return self._colon(index, in_subscript)
        elif kind == sql_text.TEXT and index and self.data[self.tokens[index - 1][2] - 1] == ord("'"):
            self._continued_text(self.tokens[index - 1][2], start)
        elif word == b"AS" and self.words[index + 1 : index + 4] == [b"OF", b"SYSTEM", b"TIME"]:
            return self._as_of(index)
        elif word == b"SNAPSHOT" and self.words[index - 2 : index] == [b"ISOLATION", b"LEVEL"]:
            self._replace(start, stop, b"REPEATABLE READ")
        elif self.is_definition:
            return self._definition(index)
        return index

    def _continued_text(self, start: int, stop: int) -> None:
        """Takes comments out of the gap between two quoted texts, from `start` to `stop`."""
        if is_commented_gap(self.data[start:stop]):
            self._replace(start, stop, b"\n")

    # ---------------------------------------------------------------- parameters

    def _parameter(self, start: int, stop: int, key: int | str | None) -> None:
        """Replaces a parameter by its number. If `key` is None, it is the next parameter."""
        if key is None:
            key = len(self.numbers)
        if isinstance(key, int) and not 0 <= key < MAX_PARAMETERS:
            raise UndefinedParameter(
                f"there is no such parameter; a statement has at most {MAX_PARAMETERS}", position=start
            )
        self.placeholders.append((start, stop, key))
        text = b"$%d" % self.numbers.setdefault(key, len(self.numbers) + 1)
        # for the parser the file of COPY must be a text
        is_file = self.words[0] == b"COPY" and self.words[self._index_at(start) - 1] in (b"FROM", b"TO")
        self._replace(start, stop, b"'" + MARK.encode() + text[1:] + b"'" if is_file else text)

    def _index_at(self, start: int) -> int:
        return bisect_right(self.tokens, start, key=lambda token: token[1]) - 1

    def _question_marks(self, index: int) -> None:
        """Replaces each `?` that stands where a value is expected. The lexer makes one operator of `||?||`."""
        _, at, stop = self.tokens[index]
        is_behind_operand = self._is_behind_operand(index)
        while at < stop:
            if self.data[at] == ord("?") and not is_behind_operand:
                self._parameter(at, at + 1, None)
                at, is_behind_operand = at + 1, True
            else:
                operator = _OPERATOR.match(self.data, at, stop)
                assert operator is not None
                at, is_behind_operand = operator.end(), False

    def _colon(self, index: int, in_subscript: bool) -> int:
        """Replaces :1 and :name, unless the colon is that of a slice."""
        kind, start, stop = self.tokens[index + 1]
        is_number = kind == sql_text.NUMBER
        if (
            self._is_behind_operand(index)
            or kind not in (sql_text.NUMBER, sql_text.WORD)
            or (in_subscript and self.words[index - 1] == b"[")
        ):
            return index
        text = self.data[start:stop].decode()
        if is_number and not text.isdecimal():
            return index
        self._parameter(start - 1, stop, capped_int(text) - 1 if is_number else text)
        return index + 1

    def _is_named_operator(self, index: int) -> bool:
        """Returns whether the token is the operator in OPERATOR(schema.?). No value stands there, and one follows."""
        return index > 3 and self.words[index - 1] == b"." and self.words[index - 4] == b"OPERATOR"

    def _is_behind_operand(self, index: int) -> bool:
        if index == 0 or self._is_named_operator(index - 2):
            return False
        kind, _, _ = self.tokens[index - 1]
        if kind == sql_text.WORD:
            return not self._precedes_operand(index - 1)
        if kind in (sql_text.MARK, sql_text.OPERATOR):
            # a parameter ends an operand as well
            return self.words[index - 1] in (b")", b"]") or (
                self.words[index - 1].endswith(b"?") and self._copied == self.tokens[index - 1][2]
            )
        return True

    def _precedes_operand(self, index: int) -> bool:
        """Returns whether the word is a keyword after which a value begins."""
        word, before = self.words[index], self.words[index - 1] if index else b""
        if before == b".":
            return False
        if word in _FRAMES:
            return self._has_frame_bound(index)
        return word in _BEFORE_OPERAND or _BEFORE_OPERAND_BEHIND.get(word) == before

    def _has_frame_bound(self, index: int) -> bool:
        """Returns whether PRECEDING ends the value behind the word."""
        index += 1
        while index < len(self.words) and self.words[index] not in (b")", b",", b"PRECEDING", *_FRAMES):
            index = self._behind_parenthesis(index) if self.words[index] == b"(" else index + 1
        return self.words[index : index + 1] == [b"PRECEDING"]

    # ---------------------------------------------------------------- AS OF SYSTEM TIME

    def _as_of(self, index: int) -> int:
        name = index - 1
        while name > 1 and self.words[name - 1] == b".":
            name -= 2
        start = self.tokens[name][1]
        last = self._end_of_timestamp(index + 4)
        inner = _Editor(self.data, self.tokens)  # it shares the numbers of parameters
        inner.numbers = self.numbers
        inner._copied = self.tokens[index + 4][1] if last >= index + 4 else len(self.data)
        for position in range(index + 4, last + 1):
            inner._edited(position, False)
        timestamp_stop = self.tokens[last][2]
        inner._copy(max(inner._copied, timestamp_stop))
        self._replace(self.tokens[index][1], timestamp_stop, b"")
        location = self._location(start)
        if location in self.parsed.as_of or self.tokens[name][0] not in (sql_text.WORD, sql_text.NAME):
            raise SyntaxFailure("AS OF SYSTEM TIME must follow the name of a table", position=self.tokens[index][1])
        self.parsed.as_of[location] = self._size, b"".join(inner._out)
        return last

    def _end_of_timestamp(self, index: int) -> int:
        """Returns the last token of a value: [sign] constant, parameter, call or (...), with casts, and + or - another
        one."""
        count = len(self.tokens)
        while index < count:
            while index < count and self.words[index] in (b"-", b"+"):
                index += 1
            if index < count and self.words[index] == b":":  # :name
                index += 1
            if index < count and self.words[index] != b"(":
                is_word = self.tokens[index][0] == sql_text.WORD
                index += 1
                while index + 1 < count and self.words[index] == b"." and is_word:
                    index += 2
                if is_word and index < count and self.tokens[index][0] in (sql_text.TEXT, sql_text.ESCAPED):
                    index += 1  # interval '1 day'
            if index < count and self.words[index] == b"(":
                index = self._behind_parenthesis(index)
            while index + 1 < count and self.words[index] == b"::":
                index += 2
                if index < count and self.words[index] == b"(":
                    index = self._behind_parenthesis(index)
            if index >= count or self.words[index] not in (b"-", b"+"):
                break
        return min(index, count) - 1

    def _behind_parenthesis(self, index: int) -> int:
        depth = 0
        while index < len(self.tokens):
            depth += (self.words[index] == b"(") - (self.words[index] == b")")
            index += 1
            if depth == 0:
                break
        return index

    # ---------------------------------------------------------------- definitions

    def _definition(self, index: int) -> int:
        word = self.words[index]
        if word == b"COLLECTION" and (index == 1 or (index == 2 and self.words[1] in _BEFORE_COLLECTION)):
            return self._collection(index)
        if word == b"DATABASE" and self.words[index + 1 : index + 4] == [b"IF", b"NOT", b"EXISTS"]:
            self._replace(self.tokens[index + 1][1], self.tokens[index + 3][2], b"")
            self._replace(len(self.data), len(self.data), b" IF_NOT_EXISTS TRUE")
            return len(self.tokens)
        if self.words[0] == b"ALTER" and self.words[index : index + 3] == [b"PARTITION", b"BY", b"HASH"]:
            self._replace(
                self.tokens[index][1], self.tokens[index + 2][2], b'ADD CONSTRAINT "%s" UNIQUE' % SHARD_KEY.encode()
            )
            return index + 2
        if self.words[0] == b"ALTER" and self.words[index : index + 2] == [b"REMOVE", b"PARTITIONING"]:
            self._replace(
                self.tokens[index][1], self.tokens[index + 1][2], b'DROP CONSTRAINT "%s"' % SHARD_KEY.encode()
            )
            return index + 1
        if word == b"ENFORCED" and (first := self._start_of_constraint(index)) is not None:
            is_not = self.words[index - 1] == b"NOT"
            self._replace(self.tokens[index - is_not][1], self.tokens[index][2], b"")
            if is_not and self.words[first - 1] == b"ALTER":
                raise FeatureNotSupported("ALTER CONSTRAINT ... NOT ENFORCED", position=self.tokens[first][1])
            if is_not:
                self.parsed.not_enforced.add(self._location(self.tokens[first][1]))
        elif word == b"(" and (behind := self._list_of_paths(index)):
            return behind
        return index

    def _collection(self, index: int) -> int:
        """Edits CREATE COLLECTION c WITH (...), which is CREATE TABLE c () WITH (...) to the parser."""
        self.parsed.is_collection = True
        _, start, stop = self.tokens[index]
        self._replace(start, stop, b"TABLE")
        if self.words[0] != b"CREATE":
            return index
        last = index + (4 if self.words[index + 1 : index + 4] == [b"IF", b"NOT", b"EXISTS"] else 1)
        while last + 2 < len(self.tokens) and self.words[last + 1] == b".":
            last += 2
        if last < len(self.tokens):
            self._replace(self.tokens[last][2], self.tokens[last][2], b" ()")
        return last

    def _start_of_constraint(self, index: int) -> int | None:
        """Returns the first token of the constraint that ends with the word at `index`. Returns None if no constraint
        can end there, so that the word is a name."""
        if _WITH_CONSTRAINTS.isdisjoint(self.words[1:4]) or self.words[index - 1] in _BEFORE_NAME:
            return None
        last = index - 1 - (self.words[index - 1] == b"NOT")
        is_not_null = self.words[last - 1 : last + 1] == [b"NOT", b"NULL"] and self.words[last - 2] != b"IS"
        depth, first = 0, None
        while (index := index - 1) > 0:
            word = self.words[index]
            depth += (word == b")") - (word == b"(")
            if depth < 0 or (depth == 0 and word in (b",", b"SELECT", b"ADD")):
                break
            if (
                depth
                or word not in _CONSTRAINTS
                or (word == b"EXCLUDE" and self.words[index + 1] not in _AFTER_EXCLUDE)
            ):
                continue
            if word == b"CONSTRAINT":
                return index if first in (None, index + 2) else first
            if first is not None and word != b"FOREIGN":
                break
            first = index
        return last if first is None and is_not_null else first

    def _list_of_paths(self, index: int) -> int:
        """Edits (a.b, c): fields of documents, where PostgreSQL has only names of columns. Returns the last token, or 0
        if the list can have no such fields."""
        is_index = b"INDEX" in self.words[:3]
        if not is_index and self.words[index - 1] != b"KEY" and b"REFERENCES" not in self.words[index - 4 : index]:
            return 0
        if not is_index and self.words[index - 1] in (b"CHECK", b"DEFAULT", b"AS"):
            return 0
        if is_index and b"(" in self.words[:index] and self.words[index - 1] != b"INCLUDE":
            return 0
        position, is_start = index + 1, True
        while position < len(self.tokens) and self.words[position] != b")":
            last = position
            if is_start and self.tokens[position][0] in (sql_text.WORD, sql_text.NAME):
                while last + 2 < len(self.tokens) and self.words[last + 1] == b".":
                    last += 2
            behind = self.words[last + 1] if last + 1 < len(self.tokens) else b""
            if last > position and behind != b"(":
                self._path(position, last, is_index)
            elif self.words[position] == b"(" or behind == b"(":
                last = self._behind_parenthesis(position if self.words[position] == b"(" else last + 1) - 1
                for inner in range(position, last + 1):
                    self._edited(inner, False)
            is_start = self.words[last] == b","
            position = last + 1
        return position

    def _path(self, first: int, last: int, is_index: bool) -> None:
        start, stop = self.tokens[first][1], self.tokens[last][2]
        if is_index:  # an expression may be anything
            self._replace(start, start, b"(")
            self._replace(stop, stop, b")")
            return
        names = [
            self.data[a:b][1:-1].replace(b'""', b'"') if kind == sql_text.NAME else self.data[a:b].lower()
            for kind, a, b in self.tokens[first : last + 1 : 2]
        ]
        text = MARK.encode().join(names)
        if len(text) > 63:
            raise SyntaxFailure("a path of fields in a foreign key has at most 63 bytes", position=start)
        self._replace(start, stop, b'"' + text.replace(b'"', b'""') + b'"')


def end_of_timestamp(data: bytes, tokens: list[tuple[int, int, int]], first: int) -> int:
    """Returns the index of the last token of the timestamp that begins at `first`, behind AS OF SYSTEM TIME."""
    return _Editor(data, tokens)._end_of_timestamp(first)
