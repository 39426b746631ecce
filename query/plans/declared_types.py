"""The types that PostgreSQL gives the outputs of a statement.

Plans derive the digits of computed numerics, and pass lengths and precisions on through functions such as max(). Such
modifiers describe the values that are there. Only declared ones, those of a stored column or a cast, may round or
refuse a value that is assigned later: to the field of a record, or to the column of a view or of a new table.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal

from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import decimal_type
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Type, record
from phantomdb.query.values.coercion import undeclared, unlimited

_Origins = Mapping[int, Sequence[plan.Expression] | None]  # by the id of a column; None: it is computed
_ViewTypes = Callable[[int], Sequence[Type]]


def declared_types(
    tree: plan.Node | plan.Statement,
    columns: Sequence[plan.Column],
    of_view: _ViewTypes | None = None,
    *,
    must_be_certain: bool = False,
    has_variables: bool = False,
) -> tuple[Type, ...]:
    """Returns the types of outputs of `tree`, without the modifiers that nobody has declared. `of_view` gives those of
    a view that the plan has not expanded. `has_variables`: the parameters are variables, whose types are declared.

    A plan does not show whether a NULL had a cast, nor a cast that only lifts the limit of a text. With
    `must_be_certain`, a choice among such values has no modifiers."""
    plain = tuple([undeclared(column.type) for column in columns])
    if plain == tuple([column.type for column in columns]):
        return plain
    origins = _origins(tree, of_view)
    return tuple(
        [
            column.type if _is_declared(column, origins, must_be_certain, has_variables) else type_
            for column, type_ in zip(columns, plain, strict=True)
        ]
    )


def declared_row(statement: plan.Statement, of_view: _ViewTypes, *, has_variables: bool = False) -> Type:
    """Returns the type of a record that holds a row of the statement's result."""
    names: Sequence[str] = ()
    columns: Sequence[plan.Column] = ()
    if isinstance(statement, plan.Query):
        names, columns = statement.names, statement.columns
    elif isinstance(statement, plan.Insert | plan.Update | plan.Delete) and statement.returning is not None:
        names, columns = statement.returning.names, [item.column for item in statement.returning.items]
    return record(names, declared_types(statement, columns, of_view, must_be_certain=True, has_variables=has_variables))


def with_cast_shown(converted: plan.Expression, target: Type) -> plan.Expression:
    """Returns the result of a cast to `target`. A cast that only lifts modifiers, or declares those that the value has
    anyway, leaves no trace in a plan. It is given a step that changes no value, by which declared_types() knows."""
    type_ = converted.type
    if type_.innermost.composite is not None or undeclared(type_) == type_:
        return converted
    if target.innermost.has_modifiers:
        return converted if _sources(converted) == () else plan.Cast(type_, converted, True)
    is_known = isinstance(converted, plan.Literal) or unlimited(type_) != type_  # the type of the output tells
    return converted if is_known else plan.Cast(type_, converted, False)


def with_cast_hidden(part: object) -> object:
    """Takes the step of with_cast_shown() away, which would keep an index of the value from serving."""
    if isinstance(part, plan.Cast) and part.type.innermost.has_modifiers and part.type == part.argument.type:
        return part.argument
    return part


def _is_declared(column: plan.Column, origins: _Origins, must_be_certain: bool, has_variables: bool) -> bool:
    if not column.type.innermost.has_modifiers:
        return False
    waiting, seen = list[plan.Expression]([column]), set[int]()
    is_choice = has_null = False
    while waiting:
        value = waiting.pop()
        if isinstance(value, plan.Column):
            sources = () if value.id in seen else origins.get(value.id, ())
            seen.add(value.id)
        else:
            sources = () if has_variables and isinstance(value, plan.Parameter) else _sources(value)
        if sources is None or _modifiers(value.type) != _modifiers(column.type):
            return False
        if must_be_certain and len(sources) > 1:
            if not isinstance(value, plan.Column) and value.type.innermost.family == "text":
                return False
            is_choice = True
        has_null = has_null or (isinstance(value, plan.Literal) and value.value is None)
        waiting += sources
    return not (is_choice and has_null)


def _modifiers(type_: Type) -> tuple[int | None, ...]:
    inner = type_.innermost
    return inner.length, inner.precision, inner.scale


def _origins(tree: plan.Node | plan.Statement, of_view: _ViewTypes | None) -> _Origins:
    """Returns the expressions from which each column that is not stored takes its values."""
    parts, origins, items = [tree, *walk(tree)], dict[int, Sequence[plan.Expression] | None](), list[plan.Item]()
    common = {table.id: table.outputs for part in parts if isinstance(part, plan.With) for table in part.tables}

    def add(columns: Sequence[plan.Column], *rows: Sequence[plan.Expression]) -> None:
        origins.update({column.id: values for column, *values in zip(columns, *rows, strict=True)})

    for part in parts:
        match part.change if isinstance(part, plan.Modify) else part:
            case plan.Insert(returning=shown) | plan.Update(returning=shown) | plan.Delete(returning=shown) if shown:
                items += shown.items
        match part:
            case plan.Project():
                items += part.items
            case plan.Aggregate():
                items += (*part.keys, *part.aggregates)
            case plan.Window():
                items += part.items
            case plan.TableFunction() if any(argument.type.innermost.has_modifiers for argument in part.arguments):
                if plan.called_routine(part) is None:  # such as unnest()
                    origins.update(dict.fromkeys([column.id for column in part.columns]))
            case plan.ViewScan() if of_view is not None:
                types = dict[plan.Source, Type](enumerate(of_view(part.view), 1))
                origins.update({one.column.id: None for one in part.columns if one.column.type != types[one.source]})
            case plan.Values():
                add(part.columns, *part.rows)
            case plan.SetOperation():
                add(part.columns, part.left_columns, part.right_columns)
            case plan.CommonScan() if part.table in common:
                add(part.columns, common[part.table])
    return origins | {item.column.id: [item.expression] for item in items if item.column != item.expression}


def _sources(value: plan.Expression) -> Sequence[plan.Expression] | None:
    """Returns the expressions that it chooses from, none if it declares its modifiers, or None if it computes."""
    match value:
        case plan.Cast(argument=plan.Call(operation=Operation.ROW_FIELD, arguments=(row, _))):
            return () if undeclared(row.type) == row.type else None
        case plan.Cast(is_explicit=True):
            return ()
        case plan.Cast() if value.type.innermost.collation != value.argument.type.innermost.collation:
            return (value.argument,)
        case plan.Literal():  # a quoted one takes the type of its cast
            return None if isinstance(value.value, Decimal) and value.type == decimal_type(value.value) else ()
        case plan.Call(operation=Operation.COALESCE | Operation.EXTREME | Operation.ARRAY):
            return value.arguments
        case plan.Call(operation=Operation.ROUTINE | Operation.WITHIN_DOMAINS):  # they are those of a domain
            return ()
        case plan.Call(operation=Operation.NULL_IF | Operation.SUBSCRIPT | Operation.CHECKED_VALUE):
            return value.arguments[:1]
        case plan.Case() if value.default != plan.Literal(value.type, None):
            return (*[result for _, result in value.branches], value.default)
        case plan.Subquery():
            return value.outputs
    return None
