"""Makes a tree of steps of a body in PL/pgSQL; each runs one statement.

    FOR t IN SELECT tablename FROM pg_tables WHERE schemaname = 'old' LOOP
        EXECUTE format('DROP TABLE old.%I', t.tablename);
    END LOOP;

The frequent steps are compiled (frontends/sql/_ext/steps.pyx), and the others are closures. Each returns None, or the
Jump with which it leaves the statements around it.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from phantomdb.frontends.sql import _ext as steps
from phantomdb.frontends.sql._ext import Jump, RowDestination
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.routines import checks, cursors, exceptions, transactions
from phantomdb.frontends.sql.routines.declarations import Declared, declaring, is_record, require_scalar
from phantomdb.frontends.sql.routines.dynamic import Dynamic
from phantomdb.frontends.sql.routines.embedded import (
    ChangedElement,
    EmbeddedCall,
    EmbeddedExpression,
    EmbeddedStatement,
    embedded,
    selected,
)
from phantomdb.frontends.sql.routines.frame import (
    FOUND,
    Frame,
    Namespace,
    Target,
    Variable,
    converter,
    dimensions,
    first_as,
    held_value,
    require_structure,
)
from phantomdb.frontends.sql.routines.parse import NO_VALUE, Body, Declaration, split_assignment
from phantomdb.frontends.sql.syntax.parse import CHANGES, Statement, change_at_cursor, names_of, part
from phantomdb.frontends.sql.utility.cursors import NO_SCROLL, Cursor
from phantomdb.query.errors import (
    ArraySubscriptError,
    CaseNotFound,
    ConstantAssigned,
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidCursorDefinition,
    InvalidParameterValue,
    NullValueNotAllowed,
    SyntaxFailure,
    UndefinedObject,
)
from phantomdb.query.executors.rows.paused import LazyRows
from phantomdb.query.result import PART_ROWS, Result, Row
from phantomdb.query.values import INT, RECORD, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.frontends.sql.syntax import plpgsql_nodes as pl


Run = Callable[[Frame], Jump | None]
_Rows = Callable[[Frame], tuple[LazyRows | Result, Type]]


class Returns(NamedTuple):
    """What RETURN may have. `outputs`: the variables that are the result. `nothing`: why it has no value, if so."""

    is_set: bool = False
    outputs: tuple[Variable, ...] = ()
    nothing: str = ""


class Compiler:
    """Compiles one body. `width`: the slots that its frames need; `types`: the look-ups of the types it declares,
    by slot; `shadowing`: the variables that it declares with the name of an outer one; `scalars`: those that must not
    be rows."""

    def __init__(self, body: Body, width: int, returns: Returns) -> None:
        self.body, self.width, self.returns = body, width, returns
        self.types: dict[int, Callable[[Names], Declared]] = {}
        self.scalars: list[Variable] = []
        self.shadowing: list[str] = []
        self._cursors: dict[int, cursors.BoundCursor] = {}  # by the slots of their variables

    def outermost(self, names: Namespace) -> Run:
        """Compiles the whole body. Raises as statements()."""
        return self._block(self.body.statements[0]["PLpgSQL_stmt_block"], names)

    def statements(self, nodes: Sequence[pl.Node], names: Namespace) -> steps.Sequence:
        """Compiles them. Raises SyntaxFailure, FeatureNotSupported or DatatypeMismatch for one that cannot run."""
        placed: list[tuple[str, Run]] = []
        node: Any  # of one of many kinds
        for kind, node in map(part, nodes):
            word = kind.removeprefix("PLpgSQL_stmt_")
            if word not in _STATEMENTS:
                raise FeatureNotSupported(f"{word.upper()} in a block of PL/pgSQL is not supported")
            place = f"line {self.body.lines[node['lineno']]} at {_shown_kind(word, node)}"
            placed.append((place, _STATEMENTS[word](self, node, names)))
        return steps.Sequence(placed)

    # ---------------------------------------------------------------- parts

    def _variable(self, name: str, **properties: bool) -> Variable:
        self.width += 1
        return Variable(name, self.width - 1, **properties)

    def _target(self, path: Sequence[str], names: Namespace) -> Target:
        target = names.find(path)
        if target is None:
            raise SyntaxFailure(f'"{".".join(path)}" is not a known variable')
        if target.variable.is_constant:
            raise ConstantAssigned(f'variable "{target.variable.name}" is declared CONSTANT')
        return target

    def _paths(self, datum: pl.Node) -> list[list[str]]:
        """Returns the names of the variables that a datum of the parser stands for."""
        if (of_record := datum.get("PLpgSQL_recfield")) is not None:
            return [[*self._paths(self.body.datums[of_record.get("recparentno", 0)])[0], of_record["fieldname"]]]
        if "PLpgSQL_row" not in datum:
            return [[(datum.get("PLpgSQL_var") or datum["PLpgSQL_rec"])["refname"]]]
        fields = datum["PLpgSQL_row"]["fields"]
        paths = [self._paths(self.body.datums[field.get("varno", 0)])[0] for field in fields]
        return [
            path if field["name"] == ".".join(path) else field["name"].split(".")  # it has a label
            for path, field in zip(paths, fields, strict=True)
        ]

    def _targets(self, datum: pl.Node, names: Namespace) -> list[Target]:
        return [self._target(path, names) for path in self._paths(datum)]

    # ---------------------------------------------------------------- blocks and variables

    def _block(self, node: pl.StmtBlock, names: Namespace) -> Run:
        label, declarations = node.get("label", ""), list[Run]()
        names = names.inner(label)
        for declaration in self.body.declarations.get(node.get("lineno", 0), ()):
            self.shadowing += [item.name for item in (declaration, *declaration.arguments) if names.find([item.name])]
            if declaration.alias:
                if (other := names.find(declaration.alias)) is None or other.field is not None:
                    raise UndefinedObject(f'variable "{".".join(declaration.alias)}" does not exist')
                variable = other.variable
            else:
                variable = self._variable(
                    declaration.name,
                    is_record=is_record(declaration),
                    is_constant=declaration.is_constant,
                    is_required=declaration.is_required,
                )
                declarations.append(declaring(declaration, variable, names, self.types))
                if declaration.query:
                    declarations += self._bound_cursor(declaration, variable, names)
            names = names._replace(variables={**names.variables, declaration.name: variable})
        body: Run = self.statements(node.get("body", ()), names)
        if "exceptions" in node:
            state, message = (self._variable(name, is_constant=True) for name in ("sqlstate", "sqlerrm"))
            handlers = [item["PLpgSQL_exception"] for item in node["exceptions"]["PLpgSQL_exception_block"]["exc_list"]]
            body = exceptions.guarded(
                body,
                [
                    (
                        [item["PLpgSQL_condition"]["condname"] for item in handler["conditions"]],
                        self.statements(handler.get("action", ()), names.inner("", state, message)),
                    )
                    for handler in handlers
                ],
                state.slot,
                message.slot,
            )
        if not declarations and not label:
            return body
        place = f"line {self.body.lines[node['lineno']]} during statement block local variable initialization"
        return steps.Block(label, place, declarations, body)

    def _assign(self, node: pl.StmtAssign, names: Namespace) -> Run:
        written, text = split_assignment(_text(node["expr"]))
        statement = Statement(f"SELECT {written}")
        place = statement.node["SelectStmt"]["targetList"][0]["ResTarget"]["val"]
        parts = place["A_Indirection"]["indirection"] if "A_Indirection" in place else []
        path = _path(place["A_Indirection"]["arg"] if parts else place, statement) or []
        has_subscripts = any("A_Indices" in item for item in parts)
        # the names after those of a variable or its field are of parts of that value
        name_count = next((count for count in range(len(path), 1, -1) if names.find(path[:count])), len(path))
        if has_subscripts or name_count < len(path):
            return _assigning(
                self._target(path[:name_count], names), ChangedElement(f"{written}, {text}", names, name_count)
            )
        return _assigning(self._target([*path, *names_of(parts)], names), EmbeddedExpression(text, names))

    def _getdiag(self, node: pl.StmtGetdiag, names: Namespace) -> Run:
        items = [
            (self._targets(self.body.datums[item.get("target", 0)], names)[0], exceptions.diagnostic(item["kind"]))
            for item in (item["PLpgSQL_diag_item"] for item in node["diag_items"])
        ]
        self.scalars += [target.variable for target, _ in items if target.field is None]

        def run(frame: Frame) -> None:
            for target, value in items:
                if target.field is None:
                    require_scalar(target.variable, frame.types[target.variable.slot])
                frame.assign(target, *value(frame))

        return run

    def _raise(self, node: pl.StmtRaise, names: Namespace) -> Run:
        options = [
            (exceptions.OPTIONS[item.get("opt_type", 0)], _expression(item["expr"], names))
            for item in (item["PLpgSQL_raise_option"] for item in node.get("options", ()))
        ]
        return exceptions.raising(
            node["elog_level"],
            node.get("condname"),
            node.get("message"),
            [_expression(item, names) for item in node.get("params", ())],
            options,
        )

    def _assert(self, node: pl.StmtAssert, names: Namespace) -> Run:
        return exceptions.asserting(
            _expression(node["cond"], names), _expression(node["message"], names) if "message" in node else None
        )

    # ---------------------------------------------------------------- SQL

    def _execsql(self, node: pl.StmtExecsql, names: Namespace) -> Run:
        is_strict, prints = "strict" in node, self.body.prints_parameters

        def most_rows(frame: Frame) -> int:
            return 1 + (is_strict or "too_many_rows" in frame.session.scope.plpgsql.checks)

        statement = embedded(_text(node["sqlstmt"]), names, most_rows if "into" in node else None)
        if statement.statement.node.get("VariableSetStmt", {}).get("name") in ("TRANSACTION", "transaction_isolation"):
            return partial(transactions.set_modes, statement.run)
        if change_at_cursor(statement.statement.node) is not None:
            statement = cursors.ChangeAtCursor(statement.statement, names, self._variable(cursors.CURRENT_ROW))
        is_change = statement.statement.kind != "SelectStmt"
        sets_found = not is_change or statement.statement.kind in CHANGES
        if "into" not in node:
            return steps.SqlStatement(statement, sets_found)

        def check_count(frame: Frame, count: int) -> None:
            if is_change or most_rows(frame) > 1:
                frame.row_count = count
                new_error = partial(checks.row_count_error, frame, count, statement.parameters(frame), prints)
                if is_strict or is_change:
                    raise new_error()
                checks.report(frame, "too_many_rows", new_error)

        return steps.Into(statement, sets_found, self._targets(node["target"], names), is_strict, check_count)

    def _perform(self, node: pl.StmtPerform, names: Namespace) -> Run:
        statement = selected(Statement(_text(node["expr"])), names)

        def run(frame: Frame) -> None:
            frame.row_count = len(statement.run(frame)[0])
            frame.values[FOUND] = frame.row_count > 0

        return run

    def _call(self, node: pl.StmtCall, names: Namespace) -> Run:
        statement = embedded(_text(node["expr"]), names)

        def run(frame: Frame) -> None:
            if not isinstance(statement, EmbeddedCall):
                transactions.passing_on(statement.run, frame)
                return
            invocation, values = transactions.passing_on(statement.call, frame)
            written = dict(
                zip(invocation.places, statement.statement.node["CallStmt"]["funccall"].get("args", ()), strict=True)
            )
            outputs = [parameter for parameter in invocation.signature.parameters if parameter.is_output]
            for parameter, value in zip(outputs, values, strict=True):
                argument = written.get(parameter.passed or 0, {})
                path = _path(argument.get("NamedArgExpr", {}).get("arg", argument), statement.statement)
                if path is None:
                    raise SyntaxFailure(
                        f'procedure parameter "{parameter.name}" is an output parameter but '
                        "corresponding argument is not writable"
                    )
                frame.assign(self._target(path, names), held_value(value, parameter.type), parameter.type)

        return run

    def _commit(self, node: pl.StmtCommit, _names: Namespace) -> Run:
        return partial(transactions.end_transaction, commits=True, is_chained="chain" in node)

    def _rollback(self, node: pl.StmtRollback, _names: Namespace) -> Run:
        return partial(transactions.end_transaction, commits=False, is_chained="chain" in node)

    def _dynexecute(self, node: pl.StmtDynexecute, names: Namespace) -> Run:
        dynamic = _dynamic(node["query"], node, names)
        if "into" in node:
            into, prints = RowDestination(self._targets(node["target"], names)), self.body.prints_parameters
            return partial(dynamic.run_into, destination=into, is_strict="strict" in node, prints=prints)

        def run(frame: Frame) -> None:
            result, _ = dynamic.run(frame)[-1]
            frame.row_count = len(result) if result.has_rows else max(0, result.row_count)

        return run

    # ---------------------------------------------------------------- RETURN

    def _return(self, node: pl.StmtReturn, names: Namespace) -> Run:
        is_set, outputs, nothing = self.returns
        if "expr" not in node:
            if not (is_set or outputs or nothing):
                raise SyntaxFailure('missing expression at or near ";"')
            return steps.Return()
        if is_set or outputs or nothing:
            why = "function returning set" if is_set else nothing or "function with OUT parameters"
            raise (SyntaxFailure if nothing == "a procedure" else DatatypeMismatch)(
                f"RETURN cannot have a parameter in {why}"
            )
        return steps.Return(_expression(node["expr"], names))

    def _return_next(self, node: pl.StmtReturnNext, names: Namespace) -> Run:
        self._require_set("NEXT")
        outputs = self.returns.outputs
        if (_text(node["expr"]) == NO_VALUE) is not bool(outputs):
            raise (
                DatatypeMismatch("RETURN NEXT cannot have a parameter in function with OUT parameters")
                if outputs
                else SyntaxFailure('missing expression at or near ";"')
            )
        if not outputs:
            return steps.Return(_expression(node["expr"], names), is_next=True)

        def run(frame: Frame) -> None:
            frame.returned.append(frame.outputs(outputs))

        return run

    def _return_query(self, node: pl.StmtReturnQuery, names: Namespace) -> Run:
        self._require_set("QUERY")
        query = _dynamic(node["dynquery"], node, names) if "dynquery" in node else embedded(_text(node["query"]), names)
        known: tuple[Type | None, Type | None, Callable[[Row], object]] = None, None, tuple

        def run(frame: Frame) -> None:
            nonlocal known
            results = query.run(frame) if isinstance(query, Dynamic) else [query.run(frame)]
            if not results[-1][0].has_rows:
                raise SyntaxFailure("RETURN QUERY needs a statement that returns rows")
            before, append = len(frame.returned), frame.returned.append
            for result, row in results:
                if not result.has_rows:
                    continue
                if (last := known)[0] is not row or last[1] is not frame.result:
                    last = known = row, frame.result, _as_result(frame, result, row)
                for rows in result.parts(PART_ROWS):
                    for value in map(last[2], rows):
                        append(value)
            count = frame.row_count = len(frame.returned) - before
            frame.values[FOUND] = count > 0

        return run

    def _require_set(self, word: str) -> None:
        if not self.returns.is_set:
            raise DatatypeMismatch(f"cannot use RETURN {word} in a non-SETOF function")

    # ---------------------------------------------------------------- branches

    def _if(self, node: pl.StmtIf, names: Namespace) -> Run:
        others = [item["PLpgSQL_if_elsif"] for item in node.get("elsif_list", ())]
        branches = [
            (node["cond"], node.get("then_body", ())),
            *[(item["cond"], item.get("stmts", ())) for item in others],
        ]
        return self._first_true(branches, self.statements(node.get("else_body", ()), names), names)

    def _case(self, node: pl.StmtCase, names: Namespace) -> Run:
        otherwise = self.statements(node.get("else_stmts", ()), names) if "have_else" in node else _no_case
        branches = [
            (item["expr"], item.get("stmts", ()))
            for item in (item["PLpgSQL_case_when"] for item in node["case_when_list"])
        ]
        if "t_expr" not in node:
            return self._first_true(branches, otherwise, names)
        # the parser has rewritten the conditions to ones over a variable
        subject, variable = (
            _expression(node["t_expr"], names),
            self._variable(self._paths(self.body.datums[node["t_varno"]])[0][0]),
        )
        choose, slot = self._first_true(branches, otherwise, names.inner("", variable)), variable.slot

        def run(frame: Frame) -> Jump | None:
            frame.values[slot], frame.types[slot] = subject.value(frame)
            return choose(frame)

        return run

    def _first_true(self, nodes: Sequence[tuple[pl.Node, Sequence[pl.Node]]], otherwise: Run, names: Namespace) -> Run:
        branches = [(_expression(condition, names), self.statements(body, names)) for condition, body in nodes]
        return steps.Branches(branches, otherwise)

    # ---------------------------------------------------------------- loops

    def _loop_body(self, node: pl.AnyLoop, names: Namespace) -> tuple[str, steps.Sequence]:
        """Returns the label of a loop, and its statements."""
        return node.get("label", ""), self.statements(node.get("body", ()), names)

    def _loop(self, node: pl.StmtLoop | pl.StmtWhile, names: Namespace) -> Run:
        """Compiles LOOP and WHILE."""
        condition = _expression(node["cond"], names) if "cond" in node else None
        return steps.WhileLoop(*self._loop_body(node, names), condition)

    def _fori(self, node: pl.StmtFori, names: Namespace) -> Run:
        variable, sign = self._variable(self._paths(node["var"])[0][0]), -1 if "reverse" in node else 1
        bounds = [
            (words, _expression(bound, names))
            for bound, words in (
                (node["lower"], "lower bound"),
                (node["upper"], "upper bound"),
                (node.get("step"), "BY value"),
            )
            if bound is not None
        ]
        loop = steps.ValueLoop(*self._loop_body(node, names.inner(node.get("label", ""), variable)), Target(variable))

        def run(frame: Frame) -> Jump | None:
            values = [bound.value_as(frame, INT) for _, bound in bounds]
            if None in values:
                raise NullValueNotAllowed(f"{bounds[values.index(None)][0]} of FOR loop cannot be null")
            first, last, step = (*values, 1)[:3]
            if step <= 0:
                raise InvalidParameterValue("BY value of FOR loop must be greater than zero")
            frame.types[variable.slot] = INT
            return loop.over(frame, range(first, last + sign, sign * step), INT)

        return run

    def _fors(self, node: pl.StmtFors, names: Namespace) -> Run:
        return self._over_rows(node, names, embedded(_text(node["query"]), names).open)

    def _dynfors(self, node: pl.StmtDynfors, names: Namespace) -> Run:
        return self._over_rows(node, names, _dynamic(node["query"], node, names).open)

    def _over_rows(self, node: pl.StmtFors | pl.StmtDynfors, names: Namespace, query: _Rows) -> Run:
        (path, *others) = self._paths(node["var"])
        if not others and len(path) == 1 and names.find(path) is None:
            names = names.inner("", self._variable(path[0], is_record=True))
        destination = RowDestination(self._targets(node["var"], names))
        loop = steps.RowLoop(*self._loop_body(node, names), destination)

        def run(frame: Frame) -> Jump | None:
            rows, row = query(frame)
            if isinstance(rows, LazyRows):
                frame.sql.loop_rows.append(rows)
                try:
                    return loop.over(frame, rows, row)
                finally:
                    frame.sql.loop_rows.pop().close()
            if not rows.has_rows:
                raise InvalidCursorDefinition("FOR needs a statement that returns rows")
            jump = loop.over(frame, rows, row)
            if not frame.values[FOUND]:
                destination.assign(frame, None, row)
            return jump

        return run

    def _foreach_a(self, node: pl.StmtForeachA, names: Namespace) -> Run:
        targets, value = self._targets(self.body.datums[node.get("varno", 0)], names), _expression(node["expr"], names)
        kept, body = node.get("slice", 0), self._loop_body(node, names)
        over_values, over_rows = steps.ValueLoop(*body, targets[0]), steps.RowLoop(*body, RowDestination(targets))

        def run(frame: Frame) -> Jump | None:
            items, type_ = value.value(frame)
            if items is None:
                raise NullValueNotAllowed("FOREACH expression must not be null")
            if type_.element is None:
                raise DatatypeMismatch(f"FOREACH expression must yield an array, not type {type_}")
            if kept > dimensions(type_):
                raise ArraySubscriptError(f"slice dimension ({kept}) is out of the valid range 0..{dimensions(type_)}")
            own = frame.types[targets[0].variable.slot]
            if kept and targets[0].field is None and (own is None or own.element is None):
                raise DatatypeMismatch("FOREACH ... SLICE loop variable must be of an array type")
            if not kept and targets[0].field is None and own is not None and own.element is not None:
                raise DatatypeMismatch("FOREACH loop variable must not be of an array type")
            items = [items]
            for _ in range(dimensions(type_) - kept):
                assert type_.element is not None
                items, type_ = [item for inner in items for item in inner], type_.element
            if type_.composite is None:
                return over_values.over(frame, items, type_)
            loop = over_rows if len(targets) > 1 else over_values
            return loop.over(frame, [held_value(item, type_) for item in items], type_)

        return run

    def _exit(self, node: pl.StmtExit, names: Namespace) -> Run:
        condition = _expression(node["cond"], names) if "cond" in node else None
        return steps.Exit(Jump(node.get("label", ""), "is_exit" in node), condition)

    # ---------------------------------------------------------------- cursors

    def _bound_cursor(self, declaration: Declaration, variable: Variable, names: Namespace) -> list[Run]:
        """Compiles its query. Returns what declares its arguments, which only the query sees."""
        arguments = tuple([self._variable(item.name) for item in declaration.arguments])
        query = cursors.Query(declaration.query, names.inner(declaration.name, *arguments))
        self._cursors[variable.slot] = cursors.BoundCursor(query, arguments, declaration.is_scrollable)
        return [declaring(*pair, names, self.types) for pair in zip(declaration.arguments, arguments, strict=True)]

    def _cursor_variable(
        self, node: pl.StmtOpen | pl.StmtClose | pl.StmtFetch | pl.StmtForc, names: Namespace
    ) -> Variable:
        (path,) = self._paths(self.body.datums[node["curvar"]])
        if (target := names.find(path)) is None:
            raise SyntaxFailure(f'"{path[0]}" is not a known variable')
        return target.variable

    def _opening(self, node: pl.StmtOpen | pl.StmtForc, names: Namespace) -> Callable[[Frame], Cursor]:
        """Returns what OPEN and FOR do to open a cursor."""
        variable, is_scrollable = self._cursor_variable(node, names), not node.get("cursor_options", 0) & NO_SCROLL
        if "query" in node:
            query = cursors.Query(_text(node["query"]), names).run
            return partial(cursors.open_cursor, variable=variable, query=query, is_scrollable=is_scrollable)
        if "dynquery" in node:
            dynamic = _dynamic(node["dynquery"], node, names).open_cursor
            return partial(cursors.open_cursor, variable=variable, query=dynamic, is_scrollable=is_scrollable)
        bound = self._cursors[variable.slot]
        arguments = EmbeddedStatement(f"SELECT {_text(node['argquery'])}", names) if "argquery" in node else None
        opener = bound.opener(arguments)
        return partial(cursors.open_cursor, variable=variable, query=opener, is_scrollable=bound.is_scrollable)

    def _open(self, node: pl.StmtOpen, names: Namespace) -> Run:
        opening = self._opening(node, names)

        def run(frame: Frame) -> None:
            opening(frame)

        return run

    def _close(self, node: pl.StmtClose, names: Namespace) -> Run:
        return partial(cursors.close_cursor, variable=self._cursor_variable(node, names))

    def _fetch(self, node: pl.StmtFetch, names: Namespace) -> Run:
        """Compiles FETCH and MOVE."""
        variable, direction = self._cursor_variable(node, names), cursors.DIRECTIONS[node.get("direction", 0)]
        count = _expression(node["expr"], names) if "expr" in node else None
        destination = None if "is_move" in node else RowDestination(self._targets(node["target"], names))

        def run(frame: Frame) -> None:
            cursor = cursors.cursor_in(frame, variable)
            how_many = node.get("how_many", 0) if count is None else count.value_as(frame, INT)
            if how_many is None:
                raise NullValueNotAllowed("relative or absolute cursor position is null")
            if destination is None:
                frame.row_count = len(cursor.move(direction, how_many, is_fetch=False))
            else:
                row = cursors.next_row(cursor, direction, how_many)
                destination.assign(frame, row, cursor.row_type)
                frame.row_count = int(row is not None)
            frame.values[FOUND] = frame.row_count > 0

        return run

    def _forc(self, node: pl.StmtForc, names: Namespace) -> Run:
        """Compiles FOR row IN cursor. An error leaves the cursor to the rollback that follows."""
        variable, opening = self._cursor_variable(node, names), self._opening(node, names)
        row = self._variable(self._paths(node["var"])[0][0], is_record=True)
        destination = RowDestination([Target(row)])
        loop = steps.Loop(*self._loop_body(node, names.inner(node.get("label", ""), row)))

        def turns(frame: Frame) -> Iterator[None]:
            cursor = cursors.cursor_in(frame, variable)
            while (values := cursors.next_row(cursor)) is not None:
                destination.assign(frame, values, cursor.row_type)
                yield

        def run(frame: Frame) -> Jump | None:
            before = frame.values[variable.slot]
            cursor = opening(frame)
            name, cursor.is_in_loop = frame.values[variable.slot], True
            try:
                jump = loop.over(frame, turns(frame))
            finally:
                cursor.is_in_loop = False
            frame.session.cursors.pop(name, None)
            if before is None:
                frame.values[variable.slot] = None
            return jump

        return run


_STATEMENTS: dict[str, Callable[[Compiler, Any, Namespace], Run]] = {
    "block": Compiler._block,
    "assign": Compiler._assign,
    "getdiag": Compiler._getdiag,
    "raise": Compiler._raise,
    "assert": Compiler._assert,
    "execsql": Compiler._execsql,
    "perform": Compiler._perform,
    "call": Compiler._call,
    "commit": Compiler._commit,
    "rollback": Compiler._rollback,
    "dynexecute": Compiler._dynexecute,
    "return": Compiler._return,
    "return_next": Compiler._return_next,
    "return_query": Compiler._return_query,
    "if": Compiler._if,
    "case": Compiler._case,
    "loop": Compiler._loop,
    "while": Compiler._loop,
    "fori": Compiler._fori,
    "fors": Compiler._fors,
    "dynfors": Compiler._dynfors,
    "foreach_a": Compiler._foreach_a,
    "exit": Compiler._exit,
    "open": Compiler._open,
    "close": Compiler._close,
    "fetch": Compiler._fetch,
    "forc": Compiler._forc,
}
_SHOWN_KINDS = {
    "block": "statement block",
    "assign": "assignment",
    "execsql": "SQL statement",
    "dynexecute": "EXECUTE",
    "fori": "FOR with integer loop variable",
    "fors": "FOR over SELECT rows",
    "dynfors": "FOR over EXECUTE statement",
    "forc": "FOR over cursor",
    "foreach_a": "FOREACH over array",
}


def _shown_kind(word: str, node: Container[str]) -> str:
    """Returns what PostgreSQL calls a statement in the context of an error."""
    match word:
        case "getdiag":
            return "GET STACKED DIAGNOSTICS" if "is_stacked" in node else "GET DIAGNOSTICS"
        case "exit" if "is_exit" not in node:
            return "CONTINUE"
        case "fetch" if "is_move" in node:
            return "MOVE"
        case "call" if "is_call" not in node:
            return "DO"
    return _SHOWN_KINDS.get(word) or word.upper().replace("_", " ")


def _text(node: pl.Node) -> str:
    return node["PLpgSQL_expr"]["query"]


def _expression(node: pl.Node, names: Namespace) -> EmbeddedExpression:
    return EmbeddedExpression(_text(node), names)


def _path(node: pg.Node, statement: Statement) -> list[str] | None:
    """Returns the names of a variable in an expression, or None if it is something else."""
    if "ParamRef" in node:
        return [f"${int(statement.parameters[node['ParamRef']['number'] - 1]) + 1}"]
    return names_of(node["ColumnRef"]["fields"]) if "ColumnRef" in node else None


def _assigning(target: Target, expression: EmbeddedExpression) -> Run:
    """Compiles target := expression."""
    if target.field is None:
        expression.assigned_slot = target.variable.slot
    return steps.Assignment(target, expression)


def _as_result(frame: Frame, result: Result, row: Type) -> Callable[[Row], object]:
    """Returns what makes a result of the function from a row of RETURN QUERY."""
    wanted = frame.result
    if wanted == RECORD:
        raise FeatureNotSupported("RETURN QUERY needs a call in FROM, with a list of column definitions")
    if frame.function is None and wanted.composite and tuple(result.types) != wanted.composite.types:
        # the block of a built-in function such as ts_stat(), which converts nothing
        raise InvalidParameterValue(f"the query must return ({', '.join(map(str, wanted.composite.types))})")
    require_structure(result.types, [wanted] if wanted.composite is None else wanted.composite.types)
    if wanted.composite is not None:
        return converter(row, wanted)
    return first_as(result.types[0], wanted)


def _no_case(_frame: Frame) -> None:
    raise CaseNotFound


def _dynamic(text: pl.Node, node: pl.AnyExecute, names: Namespace) -> Dynamic:
    return Dynamic(_expression(text, names), [_expression(item, names) for item in node.get("params", ())])
