"""Expressions of SQL to expressions of the plan: one method for each kind of node of PostgreSQL's parser.

Aggregates and window calls stay in the tree at first (plan.AggregateCall, plan.WindowCall); queries.py replaces them by
columns. `Clause` says whether they are allowed. calls.py binds calls.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.sql.binding import catalog_types
from phantomdb.frontends.sql.binding.binders import BY_BYTES, BaseExpressionBinder
from phantomdb.frontends.sql.binding.datatypes import (
    STANDARD_DOMAINS,
    domain_of,
    means_any_record,
    name_of_type,
    type_of,
    within_domains_of,
)
from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.frontends.sql.binding.rows import RowBinder, parts_of, subquery_of
from phantomdb.frontends.sql.binding.scope import Relation
from phantomdb.frontends.sql.binding.subscripts import rectangular
from phantomdb.frontends.sql.syntax.parse import kind_of, location_of, names_of, text_of
from phantomdb.query.catalog.objects import VALUE_ID, Domain
from phantomdb.query.errors import (
    CannotCoerce,
    DatatypeMismatch,
    FeatureNotSupported,
    IndeterminateDatatype,
    QueryError,
    SyntaxFailure,
    UndefinedColumn,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import COMPARISONS, is_untyped
from phantomdb.query.plans.facts import VOLATILE, facts
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import ANY, BIT, BOOL, INT, JSON, NUMERIC, REAL, RECORD, TEXT, Kind, Type, array
from phantomdb.query.values.coercion import category, common_type, undeclared, without_parameters
from phantomdb.query.values.numbers import read_numeric

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_PREFIXES = {"-": "negate"}
_MATCHES = {"AEXPR_LIKE": "like", "AEXPR_ILIKE": "ilike", "AEXPR_SIMILAR": "similar to"}
# The kind of match that an operator stands for, and the function that ESCAPE puts around its pattern.
_ESCAPED: dict[str, tuple[pg.A_Expr_Kind, str]] = {
    "~~": ("AEXPR_LIKE", "like_escape"),
    "~~*": ("AEXPR_ILIKE", "like_escape"),
    "~": ("AEXPR_SIMILAR", "similar_to_escape"),
}
_ESCAPED |= {f"!{operator}": match for operator, match in _ESCAPED.items()}
_EXACT = (Kind.INT, Kind.DECIMAL)


class ExpressionBinder(BaseExpressionBinder):
    """Binds expressions of one query level."""

    @property
    def rows(self) -> RowBinder:
        return RowBinder(self)

    def bind(self, node: pg.Node) -> plan.Expression:
        ((kind, body),) = node.items()
        method = _METHODS.get(kind)
        try:
            if method is None:  # a statement without calls does not load their code
                from phantomdb.frontends.sql.binding.calls import CALLS

                _METHODS.update(CALLS)
                method = CALLS.get(kind)
            if method is None:
                raise FeatureNotSupported(f"{_UNSUPPORTED.get(kind, kind)} is not supported")
            if (meanings := self.queries.meanings) is None:
                return method(self, body)
            value = meanings.values[body] = method(self, body)
            meanings.scopes[body] = self.scope
            return value
        except QueryError as error:
            if error.position is None:
                error.position = location_of(node)
            raise

    # ---------------------------------------------------------------- leaves

    def _constant(self, body: pg.A_Const) -> plan.Expression:
        if "ival" in body:
            return self.builder.literal(body["ival"].get("ival", 0))
        if "sval" in body:
            return self.builder.literal(body["sval"].get("sval", ""))
        if "boolval" in body:
            return plan.TRUE if body["boolval"].get("boolval") else plan.FALSE
        if "fval" in body:
            return self._number(body["fval"]["fval"])
        if "bsval" in body:
            return self.builder.cast(plan.Literal(TEXT, body["bsval"]["bsval"]), BIT)
        return self.builder.literal(None)

    def _number(self, text: str) -> plan.Expression:
        text = text.replace("_", "")
        digits = text.removeprefix("-")
        # int() is slow for long numbers, which may be out of range anyway
        if digits.isdecimal() and len(digits) < 100:
            return self.builder.literal(int(text))
        if digits[:2].lower() in ("0x", "0o", "0b"):
            return self.builder.literal(int(text, 0))
        return self.builder.literal(read_numeric(text))

    def _parameter(self, body: pg.ParamRef) -> plan.Expression:
        if self.queries.variables is not None:
            return self.queries.variables.numbered(body["number"])
        return self.builder.parameter(body["number"] - 1, body.get("location"))

    def _column(self, body: pg.ColumnRef) -> plan.Expression:
        names, position, variables = names_of(body["fields"]), body.get("location"), self.queries.variables
        if len(names) == 4 and self.scope.relation(names[2], names[1], position):  # else it may be a path of fields
            names = [self.queries.names.schema_in(names[:3], position), *names[2:]]
        if "A_Star" in body["fields"][-1]:
            return self.rows.starred({"ColumnRef": body}) or self.rows.of_star(names, position)
        if variables is not None and (variable := variables.resolve(self.scope, names)) is not None:
            return variable
        try:
            value = self.scope.resolve(names, position)
        except UndefinedColumn:
            from phantomdb.frontends.sql.routines import computed_fields

            if (computed := computed_fields.of_relation(self, body, names)) is None:
                raise
            return computed
        return self.rows.of_relation(value) if isinstance(value, Relation) else value

    def _row(self, body: pg.RowExpr) -> plan.Expression:
        return self.rows.constructed(body.get("args", []))

    def _default(self, _body: pg.SetToDefault) -> plan.Expression:
        raise SyntaxFailure("DEFAULT is not allowed in this context")

    # ---------------------------------------------------------------- operators

    def _operation(self, body: pg.A_Expr) -> plan.Expression:
        if body["kind"] != "AEXPR_OP" and self.queries.names.catalog.has_operators:
            from phantomdb.frontends.sql.routines.operators.uses import implied

            if (own := implied(self, body)) is not None:
                return own
        operation = _OPERATIONS[body["kind"]](self, body)
        if self.queries.asks_system_columns:
            from phantomdb.frontends.sql.binding.row_addresses import refusing_addresses

            return refusing_addresses(operation)
        return operation

    def _operator(self, body: pg.A_Expr) -> plan.Expression:
        """Binds a + b + c + ... without a call for each: a sum may have hundreds of parts."""
        if "A_Expr" not in body.get("lexpr", ()):
            return self._applied(body, None)
        chain = [body]
        while "A_Expr" in body.get("lexpr", ()):
            body = body["lexpr"]["A_Expr"]
            if body["kind"] != "AEXPR_OP" or "lexpr" not in body:
                break
            chain.append(body)
        value = self._applied(inner := chain[-1], None)
        for outer in reversed(chain[:-1]):
            if self.queries.meanings is not None:
                self.queries.meanings.values[inner], inner = value, outer
            value = self._applied(outer, value)
        return value

    def _applied(self, body: pg.A_Expr, left: plan.Expression | None) -> plan.Expression:
        """Binds one operator; `left`: its first operand, if that is bound already."""
        operator, right, position = names_of(body["name"])[-1], body["rexpr"], body.get("location")
        if "lexpr" not in body:
            value = self.bind(right)
            if (own := self._of_user(body, [value])) is not None:
                return own
            if operator != "+":
                return self.builder.call(_PREFIXES.get(operator, operator), [value], position)
            # The result of an operator declares no modifiers, which lifted fractions rely on (syntax/lifting.py).
            if isinstance(value, plan.Cast) and isinstance(value.argument, plan.Parameter):
                return plan.Cast(value.type, value.argument, value.is_explicit and value.argument.type != NUMERIC)
            return value
        if left is None and _is_escaped_match(operator, right):
            return self._match(body | {"kind": _ESCAPED[operator][0]})
        if left is None:
            if (
                operator in COMPARISONS
                and parts_of(body["lexpr"]) is not None
                and (parts_of(right) is not None or subquery_of(right) is not None)
            ):
                return self.rows.comparison(operator, body["lexpr"], right)
            left = self.bind(body["lexpr"])
        other = self.bind(right)
        if (own := self._of_user(body, [left, other])) is not None:
            return own
        if operator in BY_BYTES:
            sides = [self.by_bytes(operator, side, position) for side in (left, other)]
            return self.builder.call(BY_BYTES[operator], sides, position)
        if operator in COMPARISONS and (left.type.composite or other.type.composite):
            return self.rows.compared_whole(operator, left, other, position)
        if operator == "#=":
            from phantomdb.query.catalog.types.domain_values import within_domains

            return within_domains(self.queries.names.catalog, self.builder.call(operator, [left, other], position))
        operands = json_calls.joined(self.builder, [left, other]) if operator == "||" else [left, other]
        return json_calls.labelled(operator, operands, self.builder.call(operator, operands, position))

    def _of_user(self, body: pg.A_Expr, operands: list[plan.Expression]) -> plan.Expression | None:
        """Binds an operator of CREATE OPERATOR, if one is meant."""
        if not self.queries.names.catalog.has_operators:
            return None
        from phantomdb.frontends.sql.routines.operators.uses import applied

        return applied(self, body, operands)

    def _any(self, body: pg.A_Expr) -> plan.Expression:
        """Binds a = ANY (array); with a subquery it is a SubLink."""
        operator = names_of(body["name"])[-1]
        word = "any" if body["kind"] == "AEXPR_OP_ANY" else "all"
        value, items = self.bind(body["lexpr"]), self.bind(body["rexpr"])
        if operator in BY_BYTES:
            operator, value = BY_BYTES[operator], self.by_bytes(operator, value, body.get("location"))
        name = f"{_LIKES.get(operator, operator)} {word}"
        is_pattern_of_type = "~" in operator and not value.type.is_primitive and category(value.type) != "text"
        if is_pattern_of_type or self.builder.kind_of(name, 2) is None:
            return self._under_quantifier(operator, value, items, word == "any", body.get("location"))
        if is_untyped(items):
            keeps_blanks = "~" in operator and value.type.is_padded
            element = TEXT if keeps_blanks else undeclared(self.builder.resolve_type(value).type)
            items = self.builder.cast(items, array(element))
        has_dimensions = (items.type.element or items.type).element is not None
        is_written_as_array = isinstance(value, plan.Literal) and str(value.value).startswith("{")
        if has_dimensions and value.type.element is None and not is_written_as_array:
            items = self.builder.call("all elements", [items])
        stays_text = (
            isinstance(value, plan.Parameter) and value.type.is_text and self.builder.keeps_text_beside(items.type)
        )
        if is_untyped(value) and items.type.element is not None and not stays_text:
            value = self.builder.cast(value, undeclared(items.type.element))
        return self.builder.call(name, [value, items], body.get("location"))

    def _under_quantifier(
        self, operator: str, value: plan.Expression, items: plan.Expression, is_any: bool, position: int | None
    ) -> plan.Expression:
        """Binds ANY or ALL with any operator that gives a boolean. The operator decides the type of the elements."""
        builder = self.builder
        is_free = is_untyped(items) or (isinstance(items, plan.Parameter) and items.type.element == TEXT)
        if not is_free and items.type.element is None:
            raise WrongObjectType("op ANY/ALL (array) requires array on right side", position=position)
        stand_in = builder.literal(None) if is_free else builder.column(items.type.innermost)
        test = builder.call(operator, [value, stand_in], position)
        if test.type != BOOL:
            raise WrongObjectType("op ANY/ALL (array) requires operator to yield boolean", position=position)
        value, item = test.arguments
        arguments = [
            value,
            builder.cast(items, array(undeclared(item.type))),
            builder.literal(operator),
            builder.literal(is_any),
        ]
        return builder.call("under quantifier", arguments)

    def _logic(self, body: pg.BoolExpr) -> plan.Expression:
        """Binds a AND b AND c as one call: a condition of a thousand parts must not be a thousand levels deep."""
        word = body["boolop"].removesuffix("_EXPR")
        parts = [self.condition(item, word) for item in body["args"]]
        return self.builder.negate(parts[0]) if word == "NOT" else plan.Call(BOOL, word.lower(), tuple(parts))

    def _null_test(self, body: pg.NullTest) -> plan.Expression:
        is_negated = body["nulltesttype"] == "IS_NOT_NULL"
        value = self.bind_typed(body["arg"])
        if value.type.composite is not None:
            return self.rows.test_whole(value, is_negated)
        return plan.Call(BOOL, "is not null" if is_negated else "is null", (value,))

    def _boolean_test(self, body: pg.BooleanTest) -> plan.Expression:
        name = body["booltesttype"].lower().replace("_", " ")
        return plan.Call(BOOL, name, (self.builder.condition(self.bind(body["arg"]), "IS", body.get("location")),))

    def _distinct(self, body: pg.A_Expr) -> plan.Expression:
        is_negated = body["kind"] == "AEXPR_NOT_DISTINCT"
        left, right = self.bind(body["lexpr"]), self.bind(body["rexpr"])
        if left.type.composite is not None and right.type.composite is not None:
            differ = self.rows.differ(left, right)
            return self.builder.negate(differ) if is_negated else differ
        return self.builder.call(
            "is not distinct from" if is_negated else "is distinct from", [left, right], body.get("location")
        )

    def _nullif(self, body: pg.A_Expr) -> plan.Expression:
        return self.builder.call("nullif", [self.bind(body["lexpr"]), self.bind(body["rexpr"])], body.get("location"))

    def _match(self, body: pg.A_Expr) -> plan.Expression:
        """Binds LIKE, ILIKE and SIMILAR TO; ESCAPE makes a call of the pattern."""
        pattern = body["rexpr"]
        patterns = [pattern]
        if "FuncCall" in pattern and names_of(pattern["FuncCall"]["funcname"])[-1] in (
            "like_escape",
            "similar_to_escape",
        ):
            patterns = pattern["FuncCall"].get("args", [])
        call = self.builder.call(
            _MATCHES[body["kind"]], self.bind_all([body["lexpr"], *patterns]), body.get("location")
        )
        return self.builder.negate(call) if names_of(body["name"])[-1].startswith("!") else call

    def _between(self, body: pg.A_Expr) -> plan.Expression:
        kind, operand, position = body["kind"], body["lexpr"], body.get("location")
        low, high = body["rexpr"]["List"]["items"]
        copies = 4 if kind.endswith("SYM") else 2
        inside: plan.Expression
        if parts_of(operand) is not None:
            with self.queries.repeating(copies):
                inside = self._both_rows(operand, low, high)
            if kind.endswith("SYM"):
                inside = plan.Call(BOOL, "or", (inside, self._both_rows(operand, high, low)))
        else:
            with self.queries.repeating(copies):
                value, first, last = self.bind_all([operand, low, high])
            inside = self._inside(value, first, last, position)
            if kind.endswith("SYM"):
                inside = plan.Call(BOOL, "or", (inside, self._inside(value, last, first, position)))
        return self.builder.negate(inside) if kind.startswith("AEXPR_NOT") else inside

    def _inside(
        self, value: plan.Expression, low: plan.Expression, high: plan.Expression, position: int | None
    ) -> plan.Expression:
        return plan.Call(
            BOOL,
            "and",
            (self.builder.compare(">=", value, low, position), self.builder.compare("<=", value, high, position)),
        )

    def _both_rows(self, row: pg.Node, low: pg.Node, high: pg.Node) -> plan.Expression:
        return plan.Call(BOOL, "and", (self.rows.comparison(">=", row, low), self.rows.comparison("<=", row, high)))

    def _in(self, body: pg.A_Expr) -> plan.Expression:
        items, operand, position = body["rexpr"]["List"]["items"], body["lexpr"], body.get("location")
        inside: plan.Expression
        if parts_of(operand) is not None:
            inside = self.rows.among(operand, items)
        else:
            value, *others = self.bind(operand), *self.bind_all(items)
            is_passed_list = isinstance(others[0], plan.Parameter) and others[0].type.kind is Kind.ARRAY
            if len(others) == 1 and is_passed_list and value.type.kind is not Kind.ARRAY:
                inside = self._in_list(value, others[0], position)
            elif isinstance(value, plan.Column) and value.type.composite is not None and all(map(is_untyped, others)):
                inside = plan.Call(BOOL, "in", tuple(self.builder.unify([value, *others], "IN", position)))
            elif value.type.composite is not None:
                inside = plan.Call(
                    BOOL, "or", tuple([self.rows.compared_whole("=", value, other, position) for other in others])
                )
            else:
                inside = self._among(value, others, position)
        return self.builder.negate(inside) if names_of(body["name"])[-1] == "<>" else inside

    def _among(self, value: plan.Expression, items: list[plan.Expression], position: int | None) -> plan.Expression:
        """Binds IN with a list. As in PostgreSQL, an item that names a column is compared as by `=`, whatever the other
        items are: 'a ' equals a char 'a', but not a text 'a'. Items that are compared in one type share a call."""
        fixed = [item for item in items if not facts(item).columns]
        groups: dict[object, list[plan.Expression]] = {None: fixed} if fixed else {}
        for item in items:
            if facts(item).columns:
                groups.setdefault((item.type, item.type.name), []).append(item)
        lists = [self.builder.unify([value, *self._listed(value, group)], "IN", position) for group in groups.values()]
        if len(lists) > 1 and len({without_parameters(unified[0].type) for unified in lists}) == 1:
            lists = [self.builder.unify([value, *self._listed(value, items)], "IN", position)]
        self.builder.require_comparable([unified[0] for unified in lists], position)
        tests = tuple([plan.Call(BOOL, "in", tuple(unified)) for unified in lists])
        return tests[0] if len(tests) == 1 else plan.Call(BOOL, "or", tests)

    def _listed(self, value: plan.Expression, items: list[plan.Expression]) -> list[plan.Expression]:
        """Returns the items of an IN list as they are compared. Several items without columns get a common type with
        the value, as in PostgreSQL: beside a real, 0.1 is a real. A single one is compared as by `=`, in double
        precision."""
        fixed = [item for item in items if not facts(item).columns]
        if len(fixed) < 2 or common_type([each.type for each in (value, *fixed) if not is_untyped(each)]) != REAL:
            return items
        return [self.builder.cast(item, REAL, is_explicit=False) if item in fixed else item for item in items]

    def _in_list(self, value: plan.Expression, items: plan.Expression, position: int | None) -> plan.Expression:
        """Binds x IN (?) with a list. Texts in it are read as values of x's type, like literals in a statement."""
        values: plan.Expression = items
        is_for_real = value.type == REAL and items.type.element is not None and items.type.element.kind in _EXACT
        if is_for_real or (items.type.element == TEXT and not is_untyped(value)):
            values = self.builder.cast(items, array(without_parameters(value.type)), position=position)
        return self.builder.call("= any", [value, values], position)

    def _collate(self, body: pg.CollateClause) -> plan.Expression:
        position = body.get("location")
        return self.builder.collate(
            self.bind(body["arg"]), self.queries.names.collation(body["collname"], position), position
        )

    # ---------------------------------------------------------------- conversions, CASE, arrays

    def _cast(self, body: pg.TypeCast) -> plan.Expression:
        type_name, argument = body["typeName"], body["arg"]
        position = location_of(argument) if "A_Const" in argument else location_of(body)
        if name_of_type(type_name) in STANDARD_DOMAINS and "arrayBounds" not in type_name:
            return self._as_standard_domain(body)
        if means_any_record(type_name, self.queries.names):
            return self._as_record(argument, array(RECORD) if "arrayBounds" in type_name else RECORD, position)
        target = type_of(type_name, self.queries.names, tests_elements=True)
        if (
            "A_ArrayExpr" in argument
            and target.element is not None
            and (
                _converts_each(argument, target.innermost, is_stored=self.queries.meanings is not None)
                or self._has_only_untyped_parameters(argument)
            )
        ):
            value = self._converted_items(argument["A_ArrayExpr"], target.innermost, position)
        elif target.composite is not None and "RowExpr" in argument:
            value = self.rows.as_type(self.bind(argument), target, position)
        else:
            is_array = "A_ArrayExpr" in argument
            value = self._items(argument["A_ArrayExpr"], has_type=True) if is_array else self.bind(argument)
            if target.names_object and self.queries.names.rights is not None:
                from phantomdb.frontends.sql.access.checked_names import checked_name

                value = checked_name(self.queries.names, value, target.name)
            if self.clause.shows_modifiers and is_untyped(value) and _has_shown_modifiers(target):
                value = plan.Cast(target, self.builder.cast(value, without_parameters(target), position=position), True)
            else:
                value = catalog_types.converted(self.builder, self.builder.styled_for(value, target), target, position)
            if self.queries.makes_table:
                from phantomdb.query.plans.declared_types import with_cast_shown  # plain queries do not load it

                value = with_cast_shown(value, target)
        is_stored_row = isinstance(value, plan.Column) and value.type.composite is not None  # which has been tested
        if not (is_stored_row or (isinstance(value, plan.Literal) and value.value is None)):
            value = within_domains_of(type_name, self.queries.names, value)
        if (domain := domain_of(type_name, self.queries.names)) is not None:
            return self._as_domain(value, domain)
        return value

    def _as_record(self, node: pg.Node, target: Type, position: int | None) -> plan.Expression:
        """Binds a cast to record or record[], which leaves rows as they are."""
        if target.element is not None and "A_ArrayExpr" in node and "elements" not in node["A_ArrayExpr"]:
            return self.builder.cast(self._items(node["A_ArrayExpr"], has_type=True), target, position=position)
        value = self.bind(node)
        if value.type.kind is Kind.NULL:
            return plan.Literal(target, None)
        if is_untyped(value):
            raise FeatureNotSupported("input of anonymous composite types is not implemented", position=position)
        if value.type.innermost.name != RECORD.name or (value.type.element is None) is not (target.element is None):
            raise CannotCoerce(f"cannot cast type {value.type} to {target}", position=position)
        return value

    def _converted_items(self, body: pg.A_ArrayExpr, element: Type, position: int | None) -> plan.Expression:
        """Binds ARRAY[...] of any depth, with each of its innermost items cast to `element`. A quoted literal beside
        an array is an array, too."""
        bound = [
            self._converted_items(node["A_ArrayExpr"], element, position) if "A_ArrayExpr" in node else self.bind(node)
            for node in body.get("elements", ())
        ]
        inner = next((item.type for item in bound if item.type.element is not None), element)
        items = [
            self.builder.cast(item, _as_deep(element, inner if is_untyped(item) else item.type), position=position)
            for item in bound
        ]
        if inner is not element:
            return self.builder.array(items, position)
        return plan.Call(array(element), "array", tuple(items))

    def _as_standard_domain(self, body: pg.TypeCast) -> plan.Expression:
        """Binds a cast to a domain of information_schema."""
        name, builder = name_of_type(body["typeName"]), self.builder
        base, modifiers = STANDARD_DOMAINS[name]
        typmods: list[pg.Node] = [{"A_Const": {"ival": {"ival": number}}} for number in modifiers]
        value = self._cast(
            body | {"typeName": body["typeName"] | {"names": [{"String": {"sval": base}}], "typmods": typmods}}
        )
        match name.partition(".")[2]:
            case "yes_or_no":
                check, holds = "yes_or_no_check", builder.call("in", [value, *map(builder.literal, ("YES", "NO"))])
            case "cardinal_number":
                check, holds = "cardinal_number_domain_check", builder.compare(">=", value, builder.literal(0))
            case _:
                return value
        message = f'value for domain {name} violates check constraint "{check}"'
        return builder.call("under condition", [value, holds, builder.literal(message)])

    def _has_only_untyped_parameters(self, array_node: pg.Node) -> bool:
        """Returns whether all items are parameters without a type, as in ARRAY[$1, $2]::vector[], where the cast gives
        them one."""
        nodes = _innermost_items(array_node)
        return bool(nodes) and all("ParamRef" in node and self.bind(node).type.kind is Kind.NULL for node in nodes)

    def _as_domain(self, value: plan.Expression, domain: Domain) -> plan.Expression:
        """Returns `value`, which has the domain's base type, checked against the conditions of the domain."""
        if (rights := self.queries.names.rights) is not None:
            from phantomdb.query.access.calls import require_unrevoked

            require_unrevoked(self.queries.names.catalog, rights, domain.checks)
        allows_null = self.queries.names.catalog.allows_null(domain)
        if (domain.checks or not allows_null) and facts(value).traits & VOLATILE:  # conditions would repeat it
            from phantomdb.query.catalog.types.domain_values import within_domains

            return within_domains(self.queries.names.catalog, value, domain.id)

        def substituted(part: object) -> object:
            return value if isinstance(part, plan.Column) and part.id == VALUE_ID else part

        conditions = [
            (
                f'value for domain {domain.name} violates check constraint "{check.name}"',
                transform(check.condition.bound, substituted),
            )
            for check in domain.checks
        ]
        if not allows_null:
            conditions.append(
                (f"domain {domain.name} does not allow null values", plan.Call(BOOL, "is not null", (value,)))
            )
        for message, condition in conditions:
            value = self.builder.call("under condition", [value, condition, self.builder.literal(message, TEXT)])
        return value

    def _array(self, body: pg.A_ArrayExpr) -> plan.Expression:
        return self._items(body, has_type=False)

    def _items(self, body: pg.A_ArrayExpr, *, has_type: bool) -> plan.Expression:
        """Binds ARRAY[...]; an empty one needs a cast."""
        nodes = body.get("elements", ())
        if not nodes and not has_type:
            raise IndeterminateDatatype("cannot determine type of empty array", position=body.get("location"))
        items = [
            self._items(node["A_ArrayExpr"], has_type=has_type) if "A_ArrayExpr" in node else self.bind(node)
            for node in nodes
        ]
        return self.builder.array(items, body.get("location"))

    def _case(self, body: pg.CaseExpr) -> plan.Expression:
        subject = None
        if "arg" in body:
            with self.queries.repeating(len(body["args"])):
                subject = self.bind(body["arg"])
        branches: list[tuple[plan.Expression, plan.Expression]] = []
        compared = []
        for item in body["args"]:
            branch = item["CaseWhen"]
            if subject is None:
                condition = self.condition(branch["expr"], "CASE WHEN")
            else:
                compared.append(self.bind(branch["expr"]))
                condition = self.builder.compare(
                    "=", self.bind(body["arg"]) if branches else subject, compared[-1], branch.get("location")
                )
            branches.append((condition, self.bind(branch["result"])))
        default = body.get("defresult")
        values = [item["CaseWhen"]["result"] for item in body["args"]] + ([] if default is None else [default])
        try:
            case = self.builder.case(branches, None if default is None else self.bind(default))
        except DatatypeMismatch as error:
            error.position = error.position or location_of(values[-1])
            raise
        if subject is None or len(branches) == 1 or not facts(subject).traits & VOLATILE:
            return case
        place = self.builder.call("first equal", [subject, *compared], body.get("location"))
        return plan.Call(case.type, "choice", (place, *(value for _, value in case.branches), case.default))

    def _indirection(self, body: pg.A_Indirection) -> plan.Expression:
        """Binds a[1], a[1:2], (a).b."""
        first = body["indirection"][0]
        relation = self.rows.whole(body["arg"]) if "String" in first else None
        if relation is not None and relation.document is not None:  # any field of a collection
            value = self.scope.resolve([relation.alias, text_of(first)], body["arg"]["ColumnRef"].get("location"))
            assert isinstance(value, plan.Expression)
            return self.subscripted(value, body["indirection"][1:])
        return self.subscripted(self.bind(body["arg"]), body["indirection"])

    def subscripted(self, value: plan.Expression, steps: Sequence[pg.Node]) -> plan.Expression:
        if (
            len(steps) > 1
            and value.type.kind is Kind.ARRAY
            and any(step.get("A_Indices", {}).get("is_slice") for step in steps)
        ):
            return self._slices(value, steps)
        for step in steps:
            kind = kind_of(step)
            if kind == "A_Indices":
                value = self._subscript(value, step["A_Indices"])
            elif kind == "String" and isinstance(value, plan.Field):
                value = plan.Field(ANY, value.document, path := (*value.path, text_of(step)))
                for relation in self.scope.relations:
                    if relation.document == value.document and relation.field is not None:
                        relation.field(path)  # may refuse its spelling
            elif kind == "String" and value.type.kind is Kind.ANY:
                value = plan.Field(ANY, value, (text_of(step),))
            elif kind == "String" and value.type.composite is not None:
                value = self._field(value, step)
            elif kind == "String" or value.type.composite is None:
                raise WrongObjectType(f"column notation applied to type {value.type}, which is not a composite type")
        return value

    def _field(self, row: plan.Expression, step: pg.Node) -> plan.Expression:
        if self.queries.meanings is not None:
            self.queries.meanings.values[step] = row
        try:
            return self.builder.field(row, text_of(step))
        except UndefinedColumn:
            from phantomdb.frontends.sql.routines import computed_fields

            if (computed := computed_fields.of_row(self, row, step)) is None:
                raise
            return computed

    def _slices(self, value: plan.Expression, steps: Sequence[pg.Node]) -> plan.Expression:
        """Binds slices of several dimensions. A single number n stands for 1:n."""
        bounds = []
        for step in steps:
            if "A_Indices" not in step:
                raise FeatureNotSupported("fields of composite values are not supported")
            indices = step["A_Indices"]
            for bound, open_bound in ((indices.get("lidx"), 1), (indices.get("uidx"), (1 << 31) - 1)):
                bounds.append(
                    self.builder.literal(open_bound) if bound is None else self.builder.cast(self.bind(bound), INT)
                )
        return self.builder.call("slices", [value, self.builder.array(bounds)])

    def _subscript(self, value: plan.Expression, body: pg.A_Indices) -> plan.Expression:
        if value.type.kind is Kind.ANY or value.type.is_json:
            value = self.builder.cast(value, JSON)
            if body.get("is_slice"):
                raise DatatypeMismatch("jsonb subscript does not support slices")
        if body.get("is_slice"):  # a missing bound is that of the array
            bounds = [
                catalog_types.position_in(self.builder, value.type, self.builder.cast(self.bind(body[name]), INT))
                for name in ("lidx", "uidx")
                if name in body
            ]
            name = "slice" if len(bounds) == 2 else "slice from" if "lidx" in body else "slice to"
            if not bounds and value.type.element is not None and catalog_types.counts_from_zero(value.type):
                name, bounds = "slice from", [self.builder.literal(1)]  # any slice counts from 1
            return self.builder.call(name, [value, *bounds]) if bounds else value
        index = catalog_types.position_in(self.builder, value.type, self.bind(body["uidx"]))
        if value.type.is_text and catalog_types.counts_from_zero(value.type):
            return self.builder.call("substr", [value, index, self.builder.literal(1)])
        if value.type.kind is not Kind.JSON:
            return self.builder.call("subscript", [value, index])
        is_name = isinstance(index, plan.Literal) and not any(map(str.isdigit, str(index.value)))
        if is_name:  # as indexes over a path have it
            return self.builder.call("->", [value, index])
        return self.builder.call("#>", [value, self.builder.array([self.builder.cast(index, TEXT)])])

    # ---------------------------------------------------------------- subqueries

    def _subquery(self, body: pg.SubLink) -> plan.Expression:
        kind, query = body["subLinkType"], body["subselect"]
        if kind in ("ANY_SUBLINK", "ALL_SUBLINK"):
            if self.queries.names.catalog.has_operators:
                from phantomdb.frontends.sql.routines.operators.uses import over_subquery

                if (own := over_subquery(self, body)) is not None:
                    return own
            operator = names_of(body["operName"])[-1] if "operName" in body else "="
            return self.rows.subquery_comparison(
                _LIKES.get(operator, operator), kind[:3].lower(), body["testexpr"], query
            )
        bound = self.queries.subquery(query, self)
        if kind == "EXISTS_SUBLINK":
            return plan.Subquery(BOOL, plan.SubqueryKind.EXISTS, bound.plan, bound.columns)
        if len(bound.columns) != 1:
            raise SyntaxFailure("subquery must return only one column")
        if kind == "ARRAY_SUBLINK":
            bound = self.queries.resolve_types(bound)
            rows = plan.Subquery(array(bound.columns[0].type), plan.SubqueryKind.ARRAY, bound.plan, bound.columns)
            return rectangular(self.builder, rows)
        return plan.Subquery(bound.columns[0].type, plan.SubqueryKind.SCALAR, bound.plan, bound.columns)


def _is_escaped_match(operator: str, pattern: pg.Node) -> bool:
    """Returns whether an operator is LIKE ... ESCAPE or SIMILAR TO, as dumps write them."""
    if operator not in _ESCAPED or "FuncCall" not in pattern:
        return False
    return names_of(pattern["FuncCall"]["funcname"])[-1] == _ESCAPED[operator][1]


def _has_shown_modifiers(type_: Type) -> bool:
    inner = type_.innermost
    return inner.has_modifiers and (inner.is_datetime or inner.full_name in ("numeric", "varchar", "bpchar"))


def _innermost_items(node: pg.Node) -> list[pg.Node]:
    if "A_ArrayExpr" not in node:
        return [node]
    return [item for inner in node["A_ArrayExpr"].get("elements", ()) for item in _innermost_items(inner)]


def _as_deep(element: Type, other: Type) -> Type:
    return element if other.element is None else array(_as_deep(element, other.element))


def _converts_each(array_node: pg.Node, element: Type, *, is_stored: bool) -> bool:
    """Returns whether a cast of ARRAY[...] converts each item, since the items may have no common type: rows, and
    quoted literals beside other constants, as in ARRAY[1, 'NaN']::float8[]. In a definition, which
    `is_stored`, each quoted literal gets its value now, and not under the settings and labels of each later run."""
    constants = [node["A_Const"] for node in _innermost_items(array_node) if "A_Const" in node]
    are_quoted = {"sval" in constant for constant in constants if "isnull" not in constant}
    if is_stored and True in are_quoted and (element.names_object or not element.is_text):
        return True
    return element.composite is not None or len(are_quoted) == 2


_LIKES = {"~~": "like", "~~*": "ilike", "!~~": "not like", "!~~*": "not ilike"}
_OPERATIONS: dict[pg.A_Expr_Kind, Callable[[ExpressionBinder, pg.A_Expr], plan.Expression]] = {
    "AEXPR_OP": ExpressionBinder._operator,
    "AEXPR_OP_ANY": ExpressionBinder._any,
    "AEXPR_OP_ALL": ExpressionBinder._any,
    "AEXPR_DISTINCT": ExpressionBinder._distinct,
    "AEXPR_NOT_DISTINCT": ExpressionBinder._distinct,
    "AEXPR_NULLIF": ExpressionBinder._nullif,
    "AEXPR_IN": ExpressionBinder._in,
    "AEXPR_LIKE": ExpressionBinder._match,
    "AEXPR_ILIKE": ExpressionBinder._match,
    "AEXPR_SIMILAR": ExpressionBinder._match,
    "AEXPR_BETWEEN": ExpressionBinder._between,
    "AEXPR_NOT_BETWEEN": ExpressionBinder._between,
    "AEXPR_BETWEEN_SYM": ExpressionBinder._between,
    "AEXPR_NOT_BETWEEN_SYM": ExpressionBinder._between,
}
_METHODS: dict[str, Callable[[ExpressionBinder, Any], plan.Expression]] = {
    "A_Const": ExpressionBinder._constant,
    "ParamRef": ExpressionBinder._parameter,
    "ColumnRef": ExpressionBinder._column,
    "SetToDefault": ExpressionBinder._default,
    "A_Expr": ExpressionBinder._operation,
    "BoolExpr": ExpressionBinder._logic,
    "NullTest": ExpressionBinder._null_test,
    "BooleanTest": ExpressionBinder._boolean_test,
    "CollateClause": ExpressionBinder._collate,
    "TypeCast": ExpressionBinder._cast,
    "A_ArrayExpr": ExpressionBinder._array,
    "CaseExpr": ExpressionBinder._case,
    "A_Indirection": ExpressionBinder._indirection,
    "SubLink": ExpressionBinder._subquery,
    "RowExpr": ExpressionBinder._row,
}
_UNSUPPORTED = {"CurrentOfExpr": "WHERE CURRENT OF", "XmlExpr": "XML", "MergeSupportFunc": "merge_action()"}
