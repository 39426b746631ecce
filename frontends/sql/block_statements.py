"""The statements of PL/pgSQL, the language of DO blocks, procedures and triggers.

    DO $$ BEGIN
        IF NOT EXISTS (SELECT FROM pg_type WHERE typname = 'mood') THEN CREATE TYPE mood AS ENUM ('ok'); END IF;
        FOR t IN SELECT tablename FROM pg_tables WHERE schemaname = 'old' LOOP
            EXECUTE format('DROP TABLE old.%I', t.tablename);
        END LOOP;
    EXCEPTION WHEN duplicate_object THEN NULL;
    END $$

A block is parsed into a tree of closures, each of which runs one statement (block_runner.py). The whole block runs in
one transaction, so COMMIT and ROLLBACK are refused. So are cursors: use FOR over a query instead.
"""
from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from copy import copy
from typing import Any

from phantomdb.core.query import errors
from phantomdb.core.query.errors import (
    AssertFailure, CaseNotFound, DatatypeMismatch, FeatureNotSupported, NullValueNotAllowed, QueryError,
    RaisedException, SyntaxFailure, UndefinedObject,
)
from phantomdb.frontends.sql.block_runner import Continue, Exit, Return, Run, Runner
from phantomdb.frontends.sql.block_texts import Record, SqlText
from phantomdb.frontends.sql.blocks import Piece, Reader

_LEVELS = ("debug", "log", "info", "notice", "warning", "exception")
_MISSING = {"open", "fetch", "close", "move", "commit", "rollback"}
_WITH_INTO = {"select", "with", "insert", "update", "delete", "values"}
_CONDITIONS = {
    kind.code: kind.sqlstate for kind in vars(errors).values()
    if isinstance(kind, type) and issubclass(kind, QueryError)
} | {"integrity_constraint_violation": "23000", "data_exception": "22000", "string_data_right_truncation": "22001",
     "invalid_datetime_format": "22007", "datetime_field_overflow": "22008", "serialization_failure": "40001"}
_Target = Sequence[str]


class BlockReader(Reader):
    """Parses a block. `texts` collects all its SQL, so that the syntax can be checked before it runs."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.texts: list[SqlText] = []
        self._loops: list[str] = []                          # labels of the enclosing loops; "": no label

    def whole(self) -> Run:
        """SyntaxFailure, FeatureNotSupported."""
        run = self.block(self._label())
        self.take(";")
        if self.index < len(self.tokens):
            self.expect("end of the block")
        for text in self.texts:
            text.require_syntax()
        return run

    # ---------------------------------------------------------------- pieces

    def _text(self, piece: str | Piece, before: str = "", behind: str = "") -> SqlText:
        self.texts.append(SqlText(piece, before, behind))
        return self.texts[-1]

    def _value(self, *ends: str) -> SqlText:
        return self._text(self.until(*ends), "SELECT ")

    def _statement(self, *ends: str) -> SqlText:
        text = self._text(self.until(*ends))
        self.expect(*ends)
        return text

    def _string(self) -> str:
        """Reads a string constant."""
        token = self.tokens[self.index]
        self.index += 1
        return self.data[token.start + 1:token.stop - 1].decode().replace("''", "'")

    def _targets(self) -> list[_Target]:
        """Reads the targets after INTO: a, r.b"""
        targets = list[_Target]()
        while not targets or self.take(","):
            names = [self.name()]
            while self.take("."):
                names.append(self.name())
            targets.append(names)
        return targets

    # ---------------------------------------------------------------- blocks

    def block(self, label: str = "") -> Run:
        """[DECLARE ...] BEGIN ... [EXCEPTION WHEN ... THEN ...] END"""
        declarations = list[Run]()
        names = list[str]()
        if self.take("declare"):
            while self.word != "begin":
                names.append(self.tokens[self.index].word)
                declarations.append(self._declaration())
        self.expect("begin")
        body = self.statements("end", "exception")
        handlers = list[tuple[set[str], Run]]()
        if self.take("exception"):
            while self.take("when"):
                states = self._conditions()
                handlers.append((states, self.statements("when", "end")))
        self.expect("end")
        if label and self.word == label:
            self.index += 1

        def run(runner: Runner) -> None:
            variables = runner.variables
            hidden = [(name, variables.get(name), variables.types.get(name)) for name in names if name in variables]
            if label:
                variables.labels.add(label)
            for declare in declarations:
                declare(runner)
            try:
                if handlers:
                    _guarded(runner, body, handlers)
                else:
                    body(runner)
            except Exit as leaving:
                if not label or leaving.label != label:
                    raise
            for name, value, type_ in hidden:
                variables[name], variables.types[name] = value, type_
        return run

    def _declaration(self) -> Run:
        """name [CONSTANT] type [NOT NULL] [:= value];"""
        name = self.name()
        if self.take("alias", "for"):
            other = self.name() if self.word else self._string_token()
            self.expect(";")

            def rename(runner: Runner) -> None:
                runner.variables[name] = runner.variables.get(other)
                runner.variables.types[name] = runner.variables.types.get(other)
            return rename
        self.take("constant")
        type_ = self.until(":", ":=", "=", "default", "not", ";").text()
        self.take("not", "null")
        value = None if self.word == ";" else self._assigned()
        if value is None:
            self.expect(";")

        def declare(runner: Runner) -> None:
            runner.declare(name, type_)
            if value is not None:
                _assign(runner, [name], value)
        return declare

    def _string_token(self) -> str:
        """$1"""
        token = self.tokens[self.index]
        self.index += 1
        return self.data[token.start:token.stop].decode()

    def _assigned(self) -> SqlText:
        """Reads the expression after :=, = or DEFAULT."""
        if not self.take(":", "=") and not self.take("=") and not self.take("default"):
            self.expect(":=")
        value = self._value(";")
        self.expect(";")
        return value

    def _conditions(self) -> set[str]:
        """The SQLSTATEs of WHEN a OR b; "": any. UndefinedObject."""
        states = set[str]()
        while True:
            if self.take("sqlstate"):
                states.add(self._string())
            else:
                name = self.name()
                if name != "others" and name not in _CONDITIONS:
                    raise UndefinedObject(f'unrecognized exception condition "{name}"')
                states.add("" if name == "others" else _CONDITIONS[name])
            if not self.take("or"):
                self.expect("then")
                return states

    # ---------------------------------------------------------------- statements

    def statements(self, *ends: str) -> Run:
        """Reads statements up to one of the words `ends`, which is not consumed."""
        steps = list[Run]()
        while self.word not in ends:
            if self.index >= len(self.tokens):
                self.expect(*ends[:1])
            steps.append(self.statement())
        if len(steps) == 1:
            return steps[0]

        def run(runner: Runner) -> None:
            for step in steps:
                step(runner)
        return run

    def _label(self) -> str:
        """<<name>>, or nothing."""
        if not self.take("<<"):
            return ""
        label = self.name()
        self.expect(">>")
        return label

    def statement(self) -> Run:
        label = self._label()
        word = self.word
        if word in ("declare", "begin"):
            block = self.block(label)
            self.expect(";")
            return block
        if word in _MISSING:
            raise FeatureNotSupported(f"{word.upper()} in a block of PL/pgSQL is not supported")
        if (read := _READERS.get(word)) is not None:
            self.index += 1
            return read(self, label) if word in _LOOPS else read(self)
        return self._assignment() or self._sql()

    def _assignment(self) -> Run | None:
        """name := value;  record.field = value;  array[i] := value"""
        index, target = self.index, [self.name()]
        while self.take("."):
            target.append(self.name())
        subscript = None
        if self.take("["):
            subscript = self._value("]")
            self.expect("]")
        if not (self.take(":=") or self.take("=") or self.take(":", "=")):
            self.index = index
            return None
        value = self._value(";")
        self.expect(";")
        if subscript is None:
            return lambda runner: _assign(runner, target, value)

        def assign_item(runner: Runner) -> None:
            items, position = list(runner.variables.get(target[0]) or ()), runner.value(subscript)
            items += [None] * (position - len(items))
            items[position - 1] = runner.value(value)
            runner.assign(target, items)
        return assign_item

    def _sql(self) -> Run:
        """A statement of SQL, maybe with INTO."""
        piece = self.sql()
        words = [token.word for token in piece.tokens]
        at = next((position for position, word in enumerate(words) if word == "into" and words[0] in _WITH_INTO
                   and words[position - 1] not in ("insert", "merge")), None)
        if at is None:
            text = self._text(piece)
            if words[0] in ("select", "with", "values") and text.statement.kind == "SelectStmt":
                raise SyntaxFailure("query has no destination for result data; use PERFORM instead")
            return lambda runner: _ignore(runner.noted(runner.execute(text)))
        targets, is_strict, stop = self._into(piece, at)
        behind = Piece(piece.data, piece.tokens[stop:]).text()
        text = self._text(Piece(piece.data, piece.tokens[:at]), behind=f" {behind}")
        return lambda runner: runner.assign_row(targets, runner.execute(text), is_strict)

    def _into(self, piece: Piece, at: int) -> tuple[list[_Target], bool, int]:
        """(targets, whether STRICT, the position of the next token)"""
        inner = Reader("")
        inner.data, inner.tokens, inner.index = piece.data, list(piece.tokens), at + 1
        is_strict = inner.take("strict")
        targets = BlockReader._targets(inner)                                             # type: ignore[arg-type]
        return targets, is_strict, inner.index

    def _perform(self) -> Run:
        text = self._text(self.sql(), "SELECT ")
        return lambda runner: _ignore(runner.noted(runner.execute(text)))

    def _execute(self) -> Run:
        """EXECUTE text [INTO target] [USING value, ...]"""
        text, targets, is_strict, values = self._value("into", "using", ";"), list[_Target](), False, list[SqlText]()
        for _ in range(2):                                   # in either order
            if self.take("into"):
                is_strict = self.take("strict")
                targets = self._targets()
            elif self.take("using"):
                values = self._values("into", ";")
        self.expect(";")

        def run(runner: Runner) -> None:
            result = _dynamic(runner, text, values)
            if targets:
                runner.assign_row(targets, result, is_strict)
            elif result.has_rows:
                result.fetchall()
        return run

    def _values(self, *ends: str) -> list[SqlText]:
        values = [self._value(",", *ends)]
        while self.take(","):
            values.append(self._value(",", *ends))
        return values

    def _null(self) -> Run:
        self.expect(";")
        return lambda _runner: None

    def _return(self) -> Run:
        if self.take("next"):
            if self.take(";"):
                return lambda runner: runner.rows.append(tuple([runner.variables[name] for name in runner.outputs]))
            name, value = self.word, self._value(";")
            self.expect(";")

            def add(runner: Runner) -> None:
                record = runner.variables.get(name)
                if isinstance(record, Record) and value.statement.text.lower() == f"select {name}":
                    runner.rows.append(tuple(record.values()))
                else:
                    runner.rows.append((runner.value(value),))
            return add
        if self.take("query", "execute"):
            dynamic = self._value("using", ";")
            values = self._values(";") if self.take("using") else []
            self.expect(";")
            return lambda runner: runner.rows.extend(runner.noted(_dynamic(runner, dynamic, values)).fetchall())
        if self.take("query"):
            text = self._statement(";")
            return lambda runner: runner.rows.extend(runner.noted(runner.execute(text)).fetchall())

        def leave(runner: Runner) -> None:
            runner.returned = None
            raise Return
        if self.take(";"):
            return leave
        if (name := self.word) and self.tokens[self.index + 1].word == ";":
            self.index += 2
            text = self._text(name, "SELECT ")

            def leave_with(runner: Runner) -> None:          # a value is a whole record: RETURN NEW
                runner.returned = runner.variables[name] if name in runner.variables else runner.value(text)
                raise Return
            return leave_with
        value = self._value(";")
        self.expect(";")

        def leave_with_value(runner: Runner) -> None:
            runner.returned = runner.value_or_record(value)
            raise Return
        return leave_with_value

    def _assert(self) -> Run:
        condition, message = self._value(",", ";"), None
        if self.take(","):
            message = self._value(";")
        self.expect(";")

        def run(runner: Runner) -> None:
            if runner.value(condition) is not True:
                raise AssertFailure(None if message is None else str(runner.value(message)))
        return run

    def _get(self) -> Run:
        """GET [STACKED] DIAGNOSTICS n = ROW_COUNT, text = MESSAGE_TEXT;"""
        self.take("current") or self.take("stacked")
        self.expect("diagnostics")
        items = list[tuple[_Target, str]]()
        while not items or self.take(","):
            (target,) = self._targets()
            if not self.take(":", "=") and not self.take(":="):
                self.expect("=")
            items.append((target, self.name()))
            if items[-1][1] not in _DIAGNOSTICS:
                raise FeatureNotSupported(f"{items[-1][1].upper()} of GET DIAGNOSTICS")
        self.expect(";")

        def run(runner: Runner) -> None:
            for target, name in items:
                runner.assign(target, _DIAGNOSTICS[name](runner))
        return run

    # ---------------------------------------------------------------- branches and loops

    def _if(self) -> Run:
        branches = list[tuple[SqlText | None, Run]]()
        while True:
            condition = self._value("then")
            self.expect("then")
            branches.append((condition, self.statements("elsif", "elseif", "else", "end")))
            if not (self.take("elsif") or self.take("elseif")):
                break
        if self.take("else"):
            branches.append((None, self.statements("end")))
        self.expect("end", "if", ";")
        return _first_true(branches)

    def _case(self) -> Run:
        """CASE [value] WHEN a, b THEN ... ELSE ... END CASE;"""
        subject = None if self.word == "when" else self.until("when").text()
        branches = list[tuple[SqlText | None, Run]]()
        while self.take("when"):
            piece = self.until("then")
            self.expect("then")
            condition = piece.text() if subject is None else f"({subject}) IN ({piece.text()})"
            branches.append((self._text(condition, "SELECT "), self.statements("when", "else", "end")))
        if self.take("else"):
            branches.append((None, self.statements("end")))
        else:
            branches.append((None, _no_case))
        self.expect("end", "case", ";")
        return _first_true(branches)

    def _body(self, label: str) -> Callable[[Runner], bool]:
        """Reads a loop's body after LOOP. Returns a function that runs it once and tells whether to continue."""
        self._loops.append(label)
        body = self.statements("end")
        self._loops.pop()
        self.expect("end", "loop")
        if label and self.word == label:
            self.index += 1
        self.expect(";")

        def turn(runner: Runner) -> bool:
            runner.turn()
            try:
                body(runner)
            except (Exit, Continue) as leaving:
                if leaving.label not in ("", label):
                    raise
                return isinstance(leaving, Continue)
            return True
        return turn

    def _loop(self, label: str) -> Run:
        turn = self._body(label)

        def run(runner: Runner) -> None:
            while turn(runner):
                pass
        return run

    def _while(self, label: str) -> Run:
        condition = self._value("loop")
        self.expect("loop")
        turn = self._body(label)

        def run(runner: Runner) -> None:
            while runner.value(condition) is True and turn(runner):
                pass
        return run

    def _for(self, label: str) -> Run:
        """FOR row IN query LOOP, FOR a, b IN query LOOP, FOR i IN [REVERSE] 1..10 [BY 2] LOOP"""
        targets = self._targets()
        self.expect("in")
        if self.take("execute"):
            dynamic = self._value("using", "loop")
            values = self._values("loop") if self.take("using") else []
            self.expect("loop")
            return _over_rows(targets, lambda runner: _dynamic(runner, dynamic, values), self._body(label))
        is_reverse = self.take("reverse")
        piece = self.until("loop")
        self.expect("loop")
        numbers = _RANGE.fullmatch(piece.text())
        if numbers is None:
            text = self._text(piece)
            return _over_rows(targets, lambda runner: runner.execute(text), self._body(label))
        first, last, by = (self._text(item, "SELECT ") for item in (numbers[1], numbers[2], numbers[3] or "1"))
        turn, ((name, *_),) = self._body(label), targets

        def run(runner: Runner) -> None:
            at, stop, step = (runner.value(text) for text in (first, last, by))
            if None in (at, stop, step) or step <= 0:
                raise errors.InvalidParameterValue("the bounds of FOR are numbers, and BY is greater than zero")
            hidden = runner.variables.get(name), runner.variables.types.pop(name, None)
            turns = range(at, stop - 1, -step) if is_reverse else range(at, stop + 1, step)
            runner.turn(len(turns))
            for number in turns:
                runner.variables[name] = number
                if not turn(runner):
                    break
            runner.variables[name], runner.variables.types[name] = hidden
        return run

    def _foreach(self, label: str) -> Run:
        """FOREACH x IN ARRAY value LOOP"""
        (target,) = self._targets()
        self.expect("in", "array")
        value = self._value("loop")
        self.expect("loop")
        turn = self._body(label)

        def run(runner: Runner) -> None:
            if (items := runner.value(value)) is None:
                raise NullValueNotAllowed("FOREACH expression must not be null")
            for item in items:
                runner.assign(target, item)
                if not turn(runner):
                    break
        return run

    def _leave(self, kind: type[Exit | Continue]) -> Run:
        """EXIT [label] [WHEN condition];"""
        label = "" if self.word in ("when", ";") else self.name()
        if not self._loops and not label:
            raise SyntaxFailure(f"{kind.__name__.upper()} cannot be used outside a loop")
        condition = self._value(";") if self.take("when") else None
        self.expect(";")

        def run(runner: Runner) -> None:
            if condition is None or runner.value(condition) is True:
                raise kind(label)
        return run

    # ---------------------------------------------------------------- errors

    def _raise(self) -> Run:
        """RAISE [level] ['text with %', value, ... | condition | SQLSTATE '...'] [USING option = value, ...];"""
        if self.take(";"):
            return _raise_again
        level = self.word if self.word in _LEVELS else "exception"
        self.index += self.word in _LEVELS
        state, text, values = "P0001", "", list[SqlText]()
        if self.take("sqlstate"):
            state = text = self._string()
        elif self.word in _CONDITIONS:
            text = self.name()
            state = _CONDITIONS[text]
        elif self.word != "using":
            text = self._string()
            if self.take(","):
                values = self._values("using", ";")
        options = list[tuple[str, SqlText]]()
        if self.take("using"):
            while not options or self.take(","):
                name = self.name()
                if not self.take(":=") and not self.take(":", "="):
                    self.expect("=")
                options.append((name, self._value(",", ";")))
        self.expect(";")
        pieces = re.split("(%%?)", text)
        if pieces.count("%") != len(values):
            raise SyntaxFailure(f"too {'many' if pieces.count('%') < len(values) else 'few'} parameters specified for "
                                "RAISE")
        shown = [SqlText(value.statement.text[len("SELECT "):], "SELECT coalesce((", ")::text, '<NULL>')")
                 for value in values]

        def run(runner: Runner) -> None:
            following = iter(shown)
            message = "".join([{"%%": "%"}.get(piece, piece) if piece != "%" else str(runner.value(next(following)))
                               for piece in pieces])
            more = {name: runner.value(value) for name, value in options}
            message = str(more.get("message", message))
            if level == "exception":
                error = RaisedException(message, detail=more.get("detail"), constraint=more.get("constraint"),
                                        table=more.get("table"), column=more.get("column"))
                code = str(more.get("errcode", state))
                error.sqlstate = _CONDITIONS.get(code, code)                              # type: ignore[misc]
                raise error
            if level in ("info", "notice", "warning"):
                runner.sql.notices.append(message)
        return run


# -------------------------------------------------------------------- what statements do

_RANGE = re.compile(r"\s*([^'\"]+?)\s*\.\.\s*([^'\"]+?)(?:\s+by\s+([^'\"]+))?\s*", re.DOTALL | re.IGNORECASE)
_LOOPS = {"loop", "while", "for", "foreach"}
_READERS: dict[str, Callable[..., Run]] = {
    "null": BlockReader._null, "if": BlockReader._if, "case": BlockReader._case, "loop": BlockReader._loop,
    "while": BlockReader._while, "for": BlockReader._for, "foreach": BlockReader._foreach,
    "exit": lambda reader: reader._leave(Exit), "continue": lambda reader: reader._leave(Continue),
    "return": BlockReader._return, "raise": BlockReader._raise, "execute": BlockReader._execute,
    "perform": BlockReader._perform, "assert": BlockReader._assert, "get": BlockReader._get}
_DIAGNOSTICS: dict[str, Callable[[Runner], Any]] = {
    "row_count": lambda runner: runner.row_count, "message_text": lambda runner: str(runner.errors[-1]),
    "returned_sqlstate": lambda runner: runner.errors[-1].sqlstate,
    "constraint_name": lambda runner: runner.errors[-1].constraint or "",
    "table_name": lambda runner: runner.errors[-1].table or "",
    "column_name": lambda runner: runner.errors[-1].column or "",
    "pg_exception_detail": lambda runner: runner.errors[-1].detail or ""}


def _ignore(_value: object) -> None:
    pass


def _assign(runner: Runner, target: _Target, text: SqlText) -> None:
    if len(target) == 1 and runner.is_record(target[0]):
        names = text.statement.text.removeprefix("SELECT ").strip().lower()
        if isinstance(value := runner.variables.get(names), Record):                 # one record is assigned to another
            runner.variables[target[0]] = copy(value)
            return
        raise DatatypeMismatch(f'the record "{target[0]}" is assigned by SELECT ... INTO')
    result = runner.execute(text)
    runner.assign(target, result.scalar(), result.types[0])


def _dynamic(runner: Runner, text: SqlText, values: Sequence[SqlText]) -> Any:
    """The result of EXECUTE. DatatypeMismatch: its text is NULL."""
    query = runner.value(text)
    if query is None:
        raise DatatypeMismatch("query string argument of EXECUTE is null")
    return runner.sql.step(str(query), [runner.value(value) for value in values])


def _first_true(branches: Sequence[tuple[SqlText | None, Run]]) -> Run:
    def run(runner: Runner) -> None:
        for condition, body in branches:
            if condition is None or runner.value(condition) is True:
                body(runner)
                return
    return run


def _no_case(_runner: Runner) -> None:
    raise CaseNotFound


def _over_rows(targets: Sequence[_Target], query: Callable[[Runner], Any], turn: Callable[[Runner], bool]) -> Run:
    def run(runner: Runner) -> None:
        result, any_rows = query(runner), False
        names, types = tuple(result.names), tuple(result.types)
        is_record = len(targets) == 1 and (targets[0][0] not in runner.variables or runner.is_record(targets[0][0]))
        for row in result.fetchall():
            any_rows = True
            if is_record:
                runner.variables[targets[0][0]] = Record(names, row, types)
            else:
                for target, value, type_ in zip(targets, row, types, strict=False):
                    runner.assign(target, value, type_)
            if not turn(runner):
                break
        runner.variables["found"] = any_rows
    return run


def _raise_again(runner: Runner) -> None:
    if not runner.errors:
        raise SyntaxFailure("RAISE without parameters cannot be used outside an exception handler")
    raise runner.errors[-1]


def _guarded(runner: Runner, body: Run, handlers: Sequence[tuple[set[str], Run]]) -> None:
    """Runs a body with exception handlers. An error undoes what the body has done."""
    session = runner.sql.session
    runner.depth += 1
    name = f"block {runner.depth}"
    session.savepoint(name)
    try:
        try:
            body(runner)
        except QueryError as error:
            handler = next((run for states, run in handlers if any(map(error.sqlstate.startswith, [
                state.removesuffix("000") if state.endswith("000") else state for state in states]))), None)
            if handler is None:
                raise
            session.rollback_to(name)
            session.release(name)
            variables = runner.variables
            variables["sqlerrm"], variables["sqlstate"] = str(error), error.sqlstate
            runner.errors.append(error)
            handler(runner)
            runner.errors.pop()
        except (Exit, Continue, Return):
            session.release(name)
            raise
        else:
            session.release(name)
    finally:
        runner.depth -= 1
