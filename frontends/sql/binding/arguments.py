"""Arguments of built-in functions that are given by name.

make_interval(days => 3)        jsonb_path_query(doc, '$.a', silent => true)
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.syntax.parse import location_of
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure, UndefinedFunction
from phantomdb.query.plans import plan
from phantomdb.query.values import Value

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_Defaults = dict[str, Value]  # by name, in order; None: the argument is needed
_SET: _Defaults = {"jsonb_in": None, "path": None, "replacement": None}
_PARAMETERS: dict[str, _Defaults] = {
    "make_date": dict.fromkeys(("year", "month", "day")),
    "make_time": dict.fromkeys(("hour", "min", "sec")),
    "make_timestamp": dict.fromkeys(("year", "month", "mday", "hour", "min", "sec")),
    "make_interval": dict.fromkeys(("years", "months", "weeks", "days", "hours", "mins", "secs"), 0),
    "jsonb_set": _SET | {"create_if_missing": True},
    "jsonb_set_lax": _SET | {"create_if_missing": True, "null_value_treatment": "use_json_null"},
    "jsonb_insert": _SET | {"insert_after": False},
    **{
        f"jsonb_path_{name}": {"target": None, "path": None, "vars": "{}", "silent": False}
        for name in ("exists", "match", "query", "query_array", "query_first")
    },
}


def in_order(binder: BaseExpressionBinder, name: str, arguments: Sequence[pg.Node]) -> list[plan.Expression]:
    """Binds the arguments. If one has a name, those that are left out get their defaults."""
    if not any("NamedArgExpr" in argument for argument in arguments):
        return binder.bind_all(arguments)
    defaults = _PARAMETERS.get(name)
    if defaults is None:
        raise FeatureNotSupported(f"arguments of {name} by name are not supported")
    parameters = list(defaults)
    values: dict[str, plan.Expression] = {}
    for index, argument in enumerate(arguments):
        named = argument.get("NamedArgExpr")
        if named is None and values and "NamedArgExpr" in arguments[index - 1]:
            raise SyntaxFailure("positional argument cannot follow named argument", position=location_of(argument))
        parameter = named["name"] if named else parameters[index] if index < len(parameters) else ""
        if parameter not in parameters or parameter in values:
            raise UndefinedFunction(
                f"function {name} has no such argument, or has it twice", position=location_of(argument)
            )
        values[parameter] = binder.bind(named["arg"] if named else argument)
    for parameter, default in defaults.items():
        if parameter not in values and default is None:
            raise UndefinedFunction(f"function {name} needs the argument {parameter}", position=location_of(arguments))
    return [values.get(parameter, binder.builder.literal(default)) for parameter, default in defaults.items()]
