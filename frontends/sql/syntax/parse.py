"""Text to syntax trees: PostgreSQL's own parser (libpg_query) parses the text without our extensions.

    text -> statements -> (text without our extensions) -> pgparse -> tree of dicts -> binders

A node is a dict with one key, its kind: {"ColumnRef": {"fields": [...], "location": 7}}. Fields that are zero, false or
empty are left out. pg_nodes.pyi has the type of each kind, and PostgreSQL's parsenodes.h explains the fields.

A location is a byte of the text that the parser gets, as nodes have it. Binders raise errors with a location as their
position; `Statement.placed` turns it into a real position: a character of the user's whole text, from 1.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from itertools import chain
from typing import TYPE_CHECKING, Literal, TypeGuard, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.sql import _ext as parse_trees
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql._ext import call_on_stack, may_call_here
from phantomdb.frontends.sql.syntax import long_sums
from phantomdb.frontends.sql.syntax.extensions import MARK, ParserText, without_ours
from phantomdb.frontends.sql.syntax.hints import instead
from phantomdb.query.errors import (
    CharacterNotInRepertoire,
    FeatureNotSupported,
    QueryError,
    StatementTooComplex,
    SyntaxFailure,
    UndefinedColumn,
)

if TYPE_CHECKING:
    from decimal import Decimal

    from phantomdb.frontends.sql.syntax import pg_nodes as pg

T = TypeVar("T")
location_of = parse_trees.location_of
# The extension belongs to the core, which does not know the types of the nodes.
names_of: Callable[[Iterable[pg.Node]], list[str]] = parse_trees.names_of
column_references: Callable[[pg.SelectStmt | pg.ChangeStmt | None], list[tuple[list[pg.Node], bool]]] = (
    parse_trees.column_references
)

_WORD = re.compile(r"[A-Za-z_]+")
_PARAMETER_LIST = re.compile(rb"IN\s*\((\s*\$\d+(?:\s*,\s*\$\d+)+)\s*\)", re.IGNORECASE)
_SYSTEM_COLUMNS = "ctid", "xmin", "xmax", "cmin", "cmax", "tableoid"
MAX_TEXT_CHARACTERS = 64 << 20
MANY_ROWS = 100  # of parameters; a statement with fewer is worth its own plan, which runs with less work
# libpg_query writes its tree recursively and never looks at the stack. A level of the tree takes at least two
# characters ("+1") and about a hundred bytes of stack; a short text fits into the stack of any thread.
_SHORT_CHARACTERS = 4096
_STACK_BYTES, _STACK_BYTES_PER_CHARACTER = 8 << 20, 256
Control = Literal["", "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "ROLLBACK TO", "alone"]
_CONTROLS: dict[str, Control] = {
    "TRANS_STMT_BEGIN": "BEGIN",
    "TRANS_STMT_START": "BEGIN",
    "TRANS_STMT_COMMIT": "COMMIT",
    "TRANS_STMT_ROLLBACK": "ROLLBACK",
    "TRANS_STMT_SAVEPOINT": "SAVEPOINT",
    "TRANS_STMT_RELEASE": "RELEASE",
    "TRANS_STMT_ROLLBACK_TO": "ROLLBACK TO",
}
AFTER_FAILURE = ("COMMIT", "ROLLBACK", "ROLLBACK TO")  # the controls that a failed transaction still accepts
OF_SAVEPOINTS = ("SAVEPOINT", "RELEASE", "ROLLBACK TO")
# The kinds of nodes that change rows, with their tags; the first words of definitions.
CHANGES = {"InsertStmt": "INSERT", "UpdateStmt": "UPDATE", "DeleteStmt": "DELETE", "MergeStmt": "MERGE"}
DEFINITIONS = set("CREATE ALTER DROP COMMENT TRUNCATE REFRESH REINDEX CLUSTER GRANT REVOKE REASSIGN".split())
_WITHOUT_MARKS = {"", "SELECT", "WITH", "VALUES", "DECLARE", "EXECUTE", "CALL", "NOTIFY", *CHANGES.values()}


def parsed(parser: Callable[[str], T], text: str) -> T:
    """Calls a function of pgparse so that no text overflows the stack. Raises its errors, and StatementTooComplex."""
    try:
        if len(text) <= _SHORT_CHARACTERS and may_call_here():
            return parser(text)
        return call_on_stack(_STACK_BYTES + _STACK_BYTES_PER_CHARACTER * len(text), parser, text)
    except RecursionError:
        raise StatementTooComplex("expressions and calls are nested too deep") from None
    except MemoryError:
        raise StatementTooComplex(f"there is no memory to parse a statement of {len(text)} characters") from None


def _trees(text: str) -> list[pg.RawStmt]:
    """Returns a tree for each statement of the text. Raises as parsed()."""
    import pgparse

    trees: list[pg.RawStmt] = parsed(pgparse.parse, text)
    return trees


def part(node: Mapping[str, object]) -> tuple[str, object]:
    """Returns the kind of a node and its fields, for a table of handlers by kind. Other code asks for the kind that it
    expects, as in node.get("FuncCall"), so that mypy knows the fields."""
    (item,) = node.items()
    return item


def kind_of(node: pg.Node | None) -> str:
    """Returns the kind of a node, or "" if there is no node."""
    return next(iter(node)) if node else ""


def text_of(node: pg.Node) -> str:
    """Returns the text of a String node."""
    return node["String"].get("sval", "")


def path_in(relation: pg.RangeVar) -> list[str]:
    """Returns the parts of [[database.]schema.]name."""
    return [relation[key] for key in ("catalogname", "schemaname", "relname") if key in relation]


def change_in(statement: pg.Node) -> pg.ChangeStmt | None:
    """Returns the fields of an INSERT, UPDATE, DELETE or MERGE, or None for another statement."""
    return (
        statement.get("InsertStmt")
        or statement.get("UpdateStmt")
        or statement.get("DeleteStmt")
        or statement.get("MergeStmt")
    )


def change_at_cursor(statement: pg.Node) -> pg.UpdateStmt | pg.DeleteStmt | None:
    """Returns the fields of an UPDATE or DELETE with WHERE CURRENT OF, or None for another statement."""
    change = statement.get("UpdateStmt") or statement.get("DeleteStmt")
    return change if change is not None and "CurrentOfExpr" in change.get("whereClause", ()) else None


def with_condition(statement: pg.Node, condition: pg.Node | None) -> pg.Node:
    """Returns an UPDATE or DELETE with another WHERE clause, or without one."""
    if "UpdateStmt" in statement:
        change: pg.UpdateStmt | pg.DeleteStmt
        change = update = statement["UpdateStmt"].copy()
        statement = {"UpdateStmt": update}
    else:
        change = delete = statement["DeleteStmt"].copy()
        statement = {"DeleteStmt": delete}
    if condition is None:
        del change["whereClause"]
    else:
        change["whereClause"] = condition
    return statement


def nodes_in(tree: object) -> Iterator[pg.Node]:
    """Yields the nodes of a tree, each before those inside it. A field that can hold only one kind, such as `typeName`,
    is not a node of its own."""
    waiting = [tree]
    while waiting:
        item = waiting.pop()
        if _is_node(item):
            yield item
        if isinstance(item, dict):
            waiting += reversed(item.values())
        elif isinstance(item, list):
            waiting += reversed(item)


def _is_node(item: object) -> TypeGuard[pg.Node]:
    """Kinds begin with a capital letter, and fields do not."""
    return isinstance(item, dict) and len(item) == 1 and next(iter(item))[0].isupper()


def query_of(values: list[pg.Node], relation: pg.RangeVar | None = None) -> pg.Node:
    """Returns SELECT values [FROM relation]."""
    select: pg.SelectStmt = {
        "targetList": [{"ResTarget": {"val": value}} for value in values],
        "limitOption": "LIMIT_OPTION_DEFAULT",
        "op": "SETOP_NONE",
    }
    if relation is not None:
        select["fromClause"] = [{"RangeVar": relation}]
    return {"SelectStmt": select}


class Statement(Struct, dict=True):
    """One statement. `start`: characters of the whole text before it."""

    text: str
    start: int = 0

    def __post_init__(self) -> None:
        match = _WORD.match(self.text)
        self.word = match[0].upper() if match else ""  # the first one; "" if a parenthesis comes first

    @property
    def is_about_rows(self) -> bool:
        """Whether its first word is that of a query or a change. Such a statement may never need parsing."""
        return self.word in ("SELECT", "INSERT", "UPDATE", "DELETE", "WITH")

    @cached_property
    def _parsed(self) -> ParserText:
        try:
            return without_ours(self.text)
        except QueryError as error:
            characters = len(self.text.encode()[: error.position or 0].decode(errors="ignore"))
            error.position, error.is_placed = self.start + characters + 1, True
            raise

    @cached_property
    def node(self) -> pg.Node:
        """The syntax tree. Raises SyntaxFailure or StatementTooComplex, with the position in the whole text."""
        import pgparse

        grouped = long_sums.grouped(self._parsed.text)
        if grouped is not None:
            with suppress(pgparse.PGQueryError, StatementTooComplex):
                trees = _trees(grouped[0])
                long_sums.put_back(trees, grouped[1])
                if len(trees) == 1:
                    return trees[0]["stmt"]
        try:
            trees = _trees(self._parsed.text)
        except pgparse.PGQueryError as error:
            raise self._failure(str(error.message), error.position) from None
        if len(trees) != 1:
            raise SyntaxFailure("one statement is expected here", position=self.start + 1)
        return trees[0]["stmt"]

    def drop_tree(self) -> None:
        """Frees `node` until it is asked for again. Not for an inner() statement."""
        vars(self).pop("node", None)

    def require_syntax(self) -> None:
        """Raises SyntaxFailure or StatementTooComplex if `node` would."""
        if self.constant_rows is not None:
            with suppress(QueryError):  # the whole text gives it the right position
                Statement(row_text(self.constant_rows[0])).require_syntax()
                return
        _ = self.node

    @cached_property
    def constant_rows(self) -> tuple[str, list[tuple[int | Decimal | str | bool | None, ...]]] | None:
        """The shape and the rows of an INSERT of several rows of constants, which need not be parsed."""
        lifted = sql_text.lift(self.text) if self.word == "INSERT" else None
        return None if lifted is None or lifted[2] is None else (lifted[0], lifted[2])

    @cached_property
    def parameter_rows(self) -> tuple[Statement, int] | None:
        """The INSERT of one row and the number of rows, for one of many that differ only in their parameters, and have
        these in order."""
        if self.word != "INSERT" or self.text.count("$") < MANY_ROWS:
            return None
        shape, _, rows = sql_text.lift(self.text, of_parameters=True) or ("", None, None)
        if rows is None or len(rows) < MANY_ROWS:
            return None
        numbers = list(chain.from_iterable(rows))
        return (Statement(row_text(shape)), len(rows)) if numbers == list(range(1, len(numbers) + 1)) else None

    @cached_property
    def kind(self) -> str:
        """SelectStmt, InsertStmt, ..."""
        return kind_of(self.node)

    def inner(self, node: pg.Node) -> Statement:
        """Returns a statement inside this one, as in EXPLAIN, with the text, locations and parameters of the whole."""
        statement = Statement(self.text, self.start)
        statement.word, statement.node = kind_of(node).removesuffix("Stmt").upper(), node
        statement._parsed = self._parsed
        return statement

    @property
    def control(self) -> Control:
        """What it does to its transaction. "alone": it cannot run in one."""
        if self.is_about_rows:
            return ""
        node = self.node
        if "TransactionStmt" in node:
            return _CONTROLS.get(node["TransactionStmt"]["kind"], "")
        if "DiscardStmt" in node:
            return "alone" if node["DiscardStmt"]["target"] == "DISCARD_ALL" else ""
        return "alone" if "is_vacuumcmd" in node.get("VacuumStmt", ()) else ""

    @cached_property
    def is_select_into(self) -> bool:
        """SELECT ... INTO table is CREATE TABLE ... AS."""
        return self.kind == "SelectStmt" and "intoClause" in self.node["SelectStmt"]

    @property
    def is_plain(self) -> bool:
        """Whether the parser was given the text as it was written."""
        return self._parsed.text == self.text

    @cached_property
    def asks_system_columns(self) -> bool:
        """Whether it may name ctid, xmin, xmax or tableoid."""
        text = self.text.lower()
        return any(name in text and re.search(rf"\b{name}\b", text) for name in _SYSTEM_COLUMNS)

    @cached_property
    def parameters(self) -> tuple[int | str, ...]:
        """What $1, $2, ... stand for: indexes or names of the user's parameters. Those in the body of a routine are
        its own."""
        written = self._parsed.parameters
        is_routine = written and self.word == "CREATE" and "sql_body" in self.node.get("CreateFunctionStmt", ())
        return () if is_routine else written

    def parameter_lists(self) -> Iterator[tuple[int, int, list[int]]]:
        """Yields (start, stop, numbers) of each list behind IN that holds only parameters."""
        data = self._parsed.text.encode()
        words = {start for kind, start, _ in sql_text.tokens(self._parsed.text) if kind == sql_text.WORD}
        for match in _PARAMETER_LIST.finditer(data):
            if match.start() in words:  # and not inside a text or a comment
                yield *match.span(1), [int(item.strip()[1:]) for item in match[1].split(b",")]

    def with_parameters(self, parts: Iterable[tuple[int, int, int]], count: int) -> Statement:
        """Returns the statement with a parameter in place of some parts, (start, stop, number) of each, and with
        `count` parameters in their order. All locations stay."""
        data = bytearray(self._parsed.text.encode())
        for start, stop, number in parts:
            data[start:stop] = (b"$%d" % number).ljust(stop - start)
        statement = Statement(self.text, self.start)
        statement._parsed = replace(self._parsed, text=data.decode(), parameters=tuple(range(count)))
        return statement

    @property
    def is_collection(self) -> bool:
        """Whether it said COLLECTION where the tree has a table."""
        return self._parsed.is_collection

    def is_enforced(self, location: int) -> bool:
        """Returns whether the constraint at `location` is enforced; NOT ENFORCED turns that off."""
        return location not in self._parsed.not_enforced

    @cached_property
    def as_of(self) -> dict[int, pg.Node]:
        """The timestamps of AS OF SYSTEM TIME, by the locations of the tables' names. May raise SyntaxFailure."""
        return {location: self._expression(start, text) for location, (start, text) in self._parsed.as_of.items()}

    def _expression(self, start: int, text: bytes) -> pg.Node:
        import pgparse

        word = b"SELECT "
        padding = b" " * (start - len(word))  # so that locations are those of the statement
        try:
            query = _trees((padding + word + text).decode())[0]["stmt"]["SelectStmt"]
        except pgparse.PGQueryError as error:
            raise SyntaxFailure(
                f"AS OF SYSTEM TIME takes one timestamp: {error.message}", position=self.position(start)
            ) from None
        if "targetList" not in query:
            raise SyntaxFailure("AS OF SYSTEM TIME takes a timestamp", position=self.position(start))
        return query["targetList"][0]["ResTarget"]["val"]

    # ---------------------------------------------------------------- locations and positions

    @cached_property
    def tokens(self) -> list[tuple[str, int, int]]:
        """(text, start, stop) of each token of the parser's text; of constants without the text."""
        data = self._parsed.text.encode()
        shown = (sql_text.WORD, sql_text.NAME, sql_text.MARK, sql_text.OPERATOR)
        return [
            (data[start:stop].decode() if kind in shown else "", start, stop)
            for kind, start, stop in sql_text.tokens(self._parsed.text)
        ]

    def words(self, longer_than: int = 0) -> Iterator[str]:
        """Returns the words and quoted names of the parser's text, as far as they are needed; `longer_than`: in
        bytes."""
        data = self._parsed.text.encode()
        return (
            data[start:stop].decode()
            for kind, start, stop in sql_text.tokens(self._parsed.text)
            if stop - start > longer_than and kind in (sql_text.WORD, sql_text.NAME)
        )

    def position(self, location: int | None) -> int | None:
        """Returns the position that a location in the parser's text has in the whole text: characters from 1."""
        if location is None:
            return None
        written = self.written_at(location)
        if not self.text.isascii():
            written = len(self.text.encode()[:written].decode(errors="ignore"))
        return self.start + written + 1

    def written_at(self, location: int) -> int:
        """Returns the byte of the user's text that a location stands for."""
        moves = self._parsed.moves
        parsed, written = moves[bisect_right(moves, (location, 1 << 62)) - 1]
        return written + location - parsed

    def expression_between(self, start: int, stop: int) -> pg.Node | None:
        """Returns the tree of the text between two locations, or None if that is no expression."""
        import pgparse

        try:
            trees = _trees(f"SELECT ({self._parsed.text.encode()[start:stop].decode()})")
        except pgparse.PGQueryError:
            return None
        return trees[0]["stmt"]["SelectStmt"]["targetList"][0]["ResTarget"]["val"]

    def between(self, start: int, stop: int | None = None) -> str:
        """Returns the user's text between two locations."""
        data = self.text.encode()
        return data[self.written_at(start) : None if stop is None else self.written_at(stop)].decode().strip()

    def placed(self, error: QueryError) -> QueryError:
        """Turns the location that an error of a binder has into a position in the whole text."""
        if not error.is_placed:
            error.position, error.is_placed = self.position(error.position), True
            is_quoted = self.text[(error.position or 0) - self.start - 1 :][:1] == '"'
            if isinstance(error, UndefinedColumn) and is_quoted and "did you mean" not in str(error):
                error.args = (f"{error}; write a text in single quotes: 'text'",)
        return error

    def _failure(self, message: str, position: int | None) -> QueryError:
        """Returns our error for one of the parser, whose position counts the characters of the parser's text from 1."""
        location = max(0, (position or 1) - 1)
        text = self._parsed.text
        location = location if text.isascii() else len(text[:location].encode())
        hint = instead(self.text)
        message = message.replace(MARK, ".")
        if message.startswith("unterminated quoted string") or (
            message.startswith("syntax error") and text.encode()[:location].endswith(b"'")
        ):
            message += "; write a quote within a text twice, or use a parameter"
            hint = ""
        if message.endswith("not yet implemented"):  # such as MATCH PARTIAL
            return self.placed(FeatureNotSupported(message, position=location))
        kind = StatementTooComplex if "stack depth" in message or "memory exhausted" in message else SyntaxFailure
        return self.placed(kind(f"{message}; PostgreSQL's SQL has: {hint}" if hint else message, position=location))


def row_text(shape: str) -> str:
    """Returns the text of an INSERT of one row of parameters, from the shape of one that has rows of constants."""
    first, *others = shape.split(sql_text.ROW_VALUE)
    return first + "".join([f"${number}{rest}" for number, rest in enumerate(others, 1)])


def split(text: str) -> list[Statement]:
    """Returns the statements of a text; a comment alone is not a statement."""
    if len(text) > MAX_TEXT_CHARACTERS:
        raise StatementTooComplex(f"a statement may have {MAX_TEXT_CHARACTERS} characters, not {len(text)}")
    if "\x00" in text:
        raise SyntaxFailure("a statement may not contain the character U+0000")
    try:
        spans = sql_text.statements(text)
    except UnicodeEncodeError as error:
        raise CharacterNotInRepertoire("half a surrogate pair is not a character", position=error.start + 1) from None
    statements = [Statement(text[start:stop], start) for start, stop in spans] if text.isascii() else _cut(text, spans)
    # Drivers that put values into the text may send any character in a query or a change.
    if MARK in text and any(MARK in one.text and one.word not in _WITHOUT_MARKS for one in statements):
        raise SyntaxFailure("only queries and changes of rows may contain the character U+0001; write E'\\001'")
    return statements


def _cut(text: str, spans: list[tuple[int, int]]) -> list[Statement]:
    """Returns the statements at `spans`, which count bytes."""
    data = text.encode()
    result, characters, counted = [], 0, 0
    for start, stop in spans:
        characters, counted = characters + len(data[counted:start].decode()), start
        result.append(Statement(data[start:stop].decode(), characters))
    return result
