"""Stored expressions as SQL, in the spelling of PostgreSQL's pg_get_expr().

    price >= 0 AND kind IN ('a', 'b')     ((price >= (0)::numeric) AND (kind = ANY (ARRAY['a'::text, 'b'::text])))
                                  pretty  price >= 0::numeric AND (kind = ANY (ARRAY['a'::text, 'b'::text]))

The text is made from the bound expression, so it has today's names of columns, types and functions, with their schemas
where the search path needs them. An expression that binding has turned into something that SQL cannot say is printed
from its resolved form (../resolved/).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from phantomdb.frontends.sql.resolving.printer import Style, printed
from phantomdb.frontends.sql.system import lookup
from phantomdb.frontends.sql.system.types import type_oid
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog, relation_named
from phantomdb.query.catalog.extensions import extension_used_by
from phantomdb.query.catalog.objects import (
    OLD,
    VALUE_ID,
    Domain,
    Function,
    Operator,
    SchemaObject,
    StoredExpression,
    Table,
    View,
)
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.functions.registry import Like
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import DOUBLE, INT, OBJECT_NAMES, TEXT, VARCHAR, Kind, Type, array
from phantomdb.query.values.casts import to_text

_OPERATORS = {"like": "~~", "ilike": "~~*", "not like": "!~~", "not ilike": "!~~*", "negate": "-"}
_TESTS = {
    "is null",
    "is not null",
    "is true",
    "is not true",
    "is false",
    "is not false",
    "is unknown",
    "is not unknown",
}
_IN_CAPITALS = {"coalesce", "greatest", "least", "nullif"}
_KEYWORDS = {
    "current_date",
    "current_time",
    "current_timestamp",
    "localtime",
    "localtimestamp",
    "current_user",
    "session_user",
    "current_schema",
    "current_catalog",
}
_PRIORITIES = {"+": 1, "-": 1, "*": 2, "/": 2, "%": 2}
_VARCHAR_OID = 1043
# How tightly a text binds: a pretty text has parentheses only where these require them.
_ATOM, _OPERATOR, _LOOSE = "atom", "operator", "loose"
_Text = tuple[str, str]  # the text, and one of these, an arithmetic operator, "and", "or" or "not"


class _UnspeakableError(Exception):
    """The expression has a part that SQL has no words for."""


def expression_text(
    catalog: Catalog,
    owner: Table | Domain | Function,
    stored: StoredExpression,
    *,
    is_pretty: bool = False,
    is_of_trigger: bool = False,
) -> str:
    bound = stored.with_calls or stored.bound
    try:
        if _names_collation(stored):
            raise _UnspeakableError
        return _Writer(catalog, owner, is_pretty, is_of_trigger).whole(bound)
    except _UnspeakableError:
        text = shown(catalog, owner, stored)
        return text if is_pretty else f"({text})"


def shown(catalog: Catalog, owner: SchemaObject, holder: View | StoredExpression) -> str:
    """Returns a query or an expression of `owner` as the system tables show it."""
    if (resolved := holder.resolved) is None:
        from phantomdb.frontends.sql.upgrade import resolved_of

        resolved = resolved_of(catalog, owner, holder)
    return holder.text if resolved is None else printed(catalog, owner, resolved, Style.SHOWN)


def _names_collation(stored: StoredExpression) -> bool:
    """Whether the text has a COLLATE that matters, or an operator such as ~<~ that implies one. A plan has only the
    types that follow from it."""
    return any(word in stored.text.lower() for word in ("collate", "~<", "~>")) and any(
        isinstance(part, plan.Column | plan.Literal | plan.Cast) and part.type.innermost.collation is not None
        for part in walk(stored.bound)
    )


def string_text(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def value_text(literal: plan.Literal) -> str:
    """A constant without its type, as in the bounds of a partition."""
    if literal.value is None:
        return "NULL"
    text = to_text(literal.value, literal.type)
    is_bare = literal.type.kind is Kind.BOOL or (
        text[:1].isdigit()
        and (type_oid(literal.type) == type_oid(INT) or (literal.type.kind is Kind.DECIMAL and "." in text))
    )
    return text if is_bare else string_text(text.rstrip(" ") if literal.type.is_padded else text)


def next_value_text(catalog: Catalog, sequence: SequenceObject) -> str:
    return f"nextval({string_text(lookup.name_of(catalog, sequence))}::regclass)"


def _is_implicit(expression: plan.Expression) -> bool:
    return isinstance(expression, plan.Cast) and not expression.is_explicit


def _as_varchar(expression: plan.Expression) -> plan.Expression:
    """A constant beside a varchar is one, too."""
    return plan.Literal(VARCHAR, expression.value) if isinstance(expression, plan.Literal) else expression


def _only_wraps(call: plan.Call) -> bool:
    """Whether the call is of an internal function that stands for its one argument, as a sort key does."""
    return call.overload.is_internal and call.overload.shown_as == "{0}" and len(call.arguments) == 1


def _has_other_form(call: plan.Call) -> bool:
    """Whether the call has other arguments here than PostgreSQL would take: the texts of a row's fields, a text for a
    jsonpath, an array for an element."""
    first = call.arguments[0].type if call.arguments else TEXT
    return (
        call.name == "record"
        or call.name.startswith("jsonb_path_")
        or (call.name in ("@@", "@?") and first.kind is Kind.JSON)
        or (call.name == "array_fill" and first.element is not None)
        or (call.name == "subscript" and call.type.element is not None)
        or (call.name == "strpos" and first.name in ("bit", "varbit", "bytea"))
    )


def _without_widening(expression: plan.Expression) -> plan.Expression:
    """PostgreSQL has operators for any two sizes of integers or floats, and for any two kinds of datetimes."""
    if isinstance(expression, plan.Call) and _only_wraps(expression):
        return expression.arguments[0]
    if isinstance(expression, plan.Cast) and not expression.is_explicit:
        source, target = expression.argument.type, expression.type
        if (source.kind is target.kind and source.is_number) or (source.is_datetime and target.is_datetime):
            return expression.argument
        if target.kind is Kind.FLOAT:
            return plan.Cast(DOUBLE, expression.argument)
    return expression


class _Writer:
    """Writes the expressions of one object."""

    def __init__(
        self, catalog: Catalog, owner: Table | Domain | Function, is_pretty: bool, is_of_trigger: bool
    ) -> None:
        self.catalog, self.owner, self.is_pretty = catalog, owner, is_pretty
        self.names: Mapping[int, tuple[str, str]] = {VALUE_ID: ("VALUE", "")}  # as it stands, and to be quoted
        self.of_domains: set[int] = set()
        self.indent = ""
        if isinstance(owner, Table):
            rows = {0: "new.", OLD: "old."} if is_of_trigger else {0: ""}
            self.names = {first + one.id: (row, one.name) for first, row in rows.items() for one in owner.columns}
            self.of_domains = {first + column.id for first in rows for column in owner.columns if column.domain}

    def whole(self, expression: plan.Expression) -> str:
        """Conversions that the place of the expression implies are left out."""
        while isinstance(expression, plan.Cast) and not expression.is_explicit:
            expression = expression.argument
        return self.plain(expression)

    def plain(self, expression: plan.Expression) -> str:
        return self.text(expression)[0]

    def text(self, expression: plan.Expression) -> _Text:
        match expression:
            case plan.Column() if expression.id in self.names:
                word, name = self.names[expression.id]
                return word + (name and quote_ident(name)), _ATOM
            case plan.Literal():
                return self.literal(expression), _ATOM
            case plan.Cast(argument=plan.Literal() as literal, is_explicit=True) if (
                type_oid(literal.type) == type_oid(expression.type) and expression.type.innermost.has_modifiers
            ):
                return f"{value_text(literal)}::{lookup.type_text(self.catalog, expression.type, is_sized=True)}", _ATOM
            case plan.Cast(argument=plan.Call(name="array", arguments=())) if expression.type.element is not None:
                return f"ARRAY[]::{lookup.type_text(self.catalog, expression.type, is_sized=True)}", _ATOM
            case plan.Cast():
                return self.cast(self.text(expression.argument), expression.type, expression.is_explicit), _ATOM
            case plan.Case():
                return self.case(expression), _ATOM
            case plan.Call():
                return self.call(expression)
        raise _UnspeakableError

    def literal(self, literal: plan.Literal) -> str:
        text = value_text(literal)
        if literal.type.kind is Kind.NULL or not (text.startswith("'") or literal.value is None):
            return text
        return f"{text}::{lookup.type_text(self.catalog, literal.type, is_sized=False)}"

    def cast(self, argument: _Text, type_: Type, is_sized: bool = False) -> str:
        text = argument[0] if self.is_pretty and argument[1] == _ATOM else f"({argument[0]})"
        return f"{text}::{lookup.type_text(self.catalog, type_, is_sized=is_sized)}"

    def case(self, case: plan.Case) -> str:
        outer, self.indent = self.indent, self.indent + "    "
        lines = [f"WHEN {self.plain(test)} THEN {self.plain(value)}" for test, value in case.branches]
        lines.append(f"ELSE {self.plain(case.default)}")
        inner, self.indent = self.indent, outer
        return f"\n{outer}CASE" + "".join(f"\n{inner}{line}" for line in lines) + f"\n{outer}END"

    def argument(self, expression: plan.Expression) -> _Text:
        """PostgreSQL's functions and operators take text, not varchar, and the base types of domains."""
        type_ = expression.type
        if type_oid(type_) == _VARCHAR_OID:
            if isinstance(expression, plan.Literal):
                return self.text(plan.Literal(TEXT, expression.value))
            inner = (
                expression.argument if isinstance(expression, plan.Cast) and _is_implicit(expression) else expression
            )
            return self.cast(self.text(inner), TEXT), _ATOM
        if isinstance(expression, plan.Column) and expression.id in self.of_domains:
            return self.cast(self.text(expression), type_), _ATOM
        return self.text(expression)

    def enclosed(self, text: str, kind: str) -> _Text:
        return (text if self.is_pretty else f"({text})"), kind

    def inside(self, part: _Text, *bare: str) -> str:
        """A part of an operation; in a pretty text, with parentheses unless it is of one of the kinds `bare`."""
        return part[0] if not self.is_pretty or part[1] in (_ATOM, *bare) else f"({part[0]})"

    def listed(self, expressions: Sequence[plan.Expression]) -> str:
        return ", ".join(map(self.plain, expressions))

    # ---------------------------------------------------------------- calls

    def call(self, call: plan.Call) -> _Text:
        name, arguments = call.name, call.arguments
        if _has_other_form(call):
            raise _UnspeakableError
        if plan.calls_python(call):
            return f"{quote_ident(plan.shown_name(call))}({self.listed(arguments)})", _ATOM
        if isinstance(own := self.catalog.get(plan.called_object(call) or 0), Operator):
            assert isinstance(arguments[1], plan.Call)
            is_on_path = own.schema in lookup.path(self.catalog)
            written = own.name if is_on_path else lookup.operator_text(self.catalog, own)
            return self.operation(written, arguments[1].arguments[3:])
        if name in ("and", "or"):
            bare = (_OPERATOR, *_PRIORITIES, "not", "and", name)
            return self.enclosed(
                f" {name.upper()} ".join(self.inside(self.text(part), *bare) for part in arguments), name
            )
        if name == "not":
            return self.negation(arguments[0])
        if name in _TESTS:
            return self.enclosed(f"{self.inside(self.text(arguments[0]))} {name.upper()}", _OPERATOR)
        if name == "is not distinct from":
            return self.negation(plan.Call(call.type, "is distinct from", arguments))
        if name == "in":
            return self.membership(self.qualified("=", call), "ANY", arguments)
        if name.endswith((" any", " all")):
            operator, _, word = name.rpartition(" ")
            return self.quantified(
                self.qualified(_OPERATORS.get(operator, operator), call),
                word.upper(),
                self.argument(arguments[0]),
                self.elements(arguments[1]),
            )
        if name == "at time zone":
            return f"({' AT TIME ZONE '.join(self.inside(self.text(part)) for part in arguments)})", _ATOM
        if name in ("is distinct from", "similar to", *_OPERATORS) or not name.replace(" ", "_").isidentifier():
            operator = _OPERATORS.get(name, name.upper())
            return self.operation(self.qualified(operator, call), arguments)
        return self.function(call), _ATOM

    def qualified(self, operator: str, call: plan.Call) -> str:
        """The operator with the schema of its extension. Here all types share the comparisons, but in PostgreSQL an
        extension has its own, and without the schema those of text would silently stand in for those of citext."""
        is_shared = Like.ELEMENT in call.overload.arguments[:1] and not operator[0].isalpha()
        extension = extension_used_by(call) or (extension_used_by(call.arguments[0].type) if is_shared else "")
        schema = lookup.schema_prefix(self.catalog, extension)
        return f"OPERATOR({schema}{operator})" if schema and not operator[0].isalpha() else operator

    def negation(self, condition: plan.Expression) -> _Text:
        if isinstance(condition, plan.Call) and condition.name == "in":
            return self.membership(self.qualified("<>", condition), "ALL", condition.arguments)
        if isinstance(condition, plan.Call) and condition.name in ("like", "ilike"):
            return self.operation(self.qualified(_OPERATORS[f"not {condition.name}"], condition), condition.arguments)
        return self.enclosed(f"NOT {self.inside(self.text(condition), _OPERATOR)}", "not")

    def operation(self, operator: str, arguments: Sequence[plan.Expression]) -> _Text:
        parts = [self.argument(_without_widening(argument)) for argument in arguments]
        if len(parts) == 1:
            return self.enclosed(f"{operator} {self.inside(parts[0])}", _OPERATOR)
        if len(parts) == 3 and operator == "SIMILAR TO":
            parts[1:] = [(f"{self.inside(parts[1])} ESCAPE {self.inside(parts[2])}", _ATOM)]
        elif len(parts) == 3:
            parts[1:] = [(f"like_escape({parts[1][0]}, {parts[2][0]})", _ATOM)]
        own = _PRIORITIES.get(operator, 3)
        left = self.inside(parts[0], *[other for other, priority in _PRIORITIES.items() if priority >= own])
        right = self.inside(parts[1], *[other for other, priority in _PRIORITIES.items() if priority > own])
        return self.enclosed(f"{left} {operator} {right}", operator if operator in _PRIORITIES else _OPERATOR)

    def membership(self, operator: str, word: str, arguments: Sequence[plan.Expression]) -> _Text:
        value, *items = map(_without_widening, arguments)
        if len(items) == 1:
            return self.operation(operator, arguments)
        if type_oid(value.type) == _VARCHAR_OID:
            items = list(map(_as_varchar, items))
        elif value.type.kind is Kind.INT and value.type.bits == 64:
            items = list(arguments[1:])
        return self.quantified(
            operator, word, self.argument(value), self.elements(plan.Call(array(items[0].type), "array", tuple(items)))
        )

    def elements(self, items: plan.Expression) -> str:
        while isinstance(items, plan.Cast) and _is_implicit(items):
            items = items.argument
        is_varchar = items.type.element is not None and type_oid(items.type.element) == _VARCHAR_OID
        return self.cast(self.text(items), array(TEXT)) if is_varchar else self.plain(items)

    def quantified(self, operator: str, word: str, value: _Text, items: str) -> _Text:
        return self.enclosed(f"{self.inside(value)} {operator} {word} ({items})", _LOOSE)

    def function(self, call: plan.Call) -> str:
        name, arguments = call.name, call.arguments
        if isinstance(routine := self.catalog.get(plan.called_routine(call) or 0), Function):
            return self.routine(routine, arguments[3:])
        if name == plan.CONSTRUCT_RANGE:
            listed = ", ".join(self.argument(argument)[0] for argument in arguments[1:])
            return f"{lookup.type_text(self.catalog, call.type, is_sized=False)}({listed})"
        if name == "array":
            typed = "" if arguments else f"::{lookup.type_text(self.catalog, call.type, is_sized=False)}"
            return f"ARRAY[{self.listed(arguments)}]{typed}"
        if name in ("subscript", "slice"):
            whole = self.plain(arguments[0])
            bounds = ":".join(map(self.whole, arguments[1:]))
            return f"{whole if isinstance(arguments[0], plan.Column) else f'({whole})'}[{bounds}]"
        if name in _KEYWORDS:
            return name.upper() + f"({self.listed(arguments)})" * bool(arguments)
        if name in _IN_CAPITALS:
            if any(type_oid(argument.type) == _VARCHAR_OID for argument in arguments):
                arguments = tuple(map(_as_varchar, arguments))
            return f"{name.upper()}({self.listed(arguments)})"
        if name == "extract" and isinstance(field := arguments[0], plan.Literal) and str(field.value).isalpha():
            return f"EXTRACT({field.value!s} FROM {self.plain(arguments[1])})"
        if name in OBJECT_NAMES:
            return self.object_name(call)
        if name == "nextval" and (sequence := self.sequence(arguments[0])) is not None:
            return next_value_text(self.catalog, sequence)
        if not name.isidentifier() or name == "choice":
            raise _UnspeakableError
        schema = lookup.schema_prefix(self.catalog, extension_used_by(call))
        if not extension_used_by(call) and lookup.schemas_with_function(self.catalog, name):
            schema = "pg_catalog."
        listed = ", ".join(self.argument(argument)[0] for argument in arguments)
        return f"{schema}{quote_ident(name)}({listed})"

    def routine(self, function: Function, arguments: Sequence[plan.Expression]) -> str:
        texts = list(map(self.plain, arguments))
        if len(self.catalog.functions(function.schema, function.name)) > 1:
            # a cast between text and varchar leaves no trace in a plan, but may have chosen the function
            for index, (argument, parameter) in enumerate(zip(arguments, function.parameters, strict=True)):
                if parameter.type.innermost.family == "text" and self.shown_type(argument) != type_oid(parameter.type):
                    texts[index] = self.cast(self.text(argument), parameter.type)
        if function.is_variadic:
            texts[-1] = f"VARIADIC {texts[-1]}"
        while (
            texts
            and (default := function.parameters[len(texts) - 1].default) is not None
            and (arguments[len(texts) - 1] == default.bound)
        ):
            texts.pop()
        is_found = lookup.is_found_by_name(self.catalog, function)
        name = (
            quote_ident(function.name) if is_found else lookup.with_schema(self.catalog, function.schema, function.name)
        )
        return f"{name}({', '.join(texts)})"

    def shown_type(self, expression: plan.Expression) -> int | None:
        """The oid of the type that the text of an expression has, if that is certain."""
        if isinstance(expression, plan.Column) and isinstance(self.owner, Table):
            return next((type_oid(column.type) for column in self.owner.columns if column.id == expression.id), None)
        return type_oid(expression.type) if isinstance(expression, plan.Literal | plan.Cast) else None

    def object_name(self, call: plan.Call) -> str:
        """'item'::regclass"""
        argument = call.arguments[0]
        if isinstance(argument, plan.Call) and argument.name == call.name:
            argument = argument.arguments[0]
        if not isinstance(argument, plan.Literal) or not isinstance(argument.value, str):
            return f"({self.plain(argument)})::{call.name}"
        relation = self.relation(argument.value) if call.name == "regclass" else None
        return f"{string_text(argument.value if relation is None else lookup.name_of(self.catalog, relation))}::" + (
            call.name
        )

    def relation(self, text: str) -> Table | SequenceObject | None:
        """The relation that a text names when the expression runs."""
        own = self.catalog.schema_by_id(self.owner.schema)
        item = relation_named(self.catalog, own.database, (*context.current().search_path, own.name, "public"), text)
        return item if isinstance(item, Table | SequenceObject) else None

    def sequence(self, name: plan.Expression) -> SequenceObject | None:
        while isinstance(name, plan.Call) and name.name == "regclass":
            name = name.arguments[0]
        item = self.relation(str(name.value)) if isinstance(name, plan.Literal) else None
        return item if isinstance(item, SequenceObject) else None
