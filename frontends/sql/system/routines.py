"""Functions and procedures as clients see them: their parameters, their result and their definition."""

from __future__ import annotations

from typing import NamedTuple

from phantomdb.frontends.sql.resolving.printer import shown_body
from phantomdb.frontends.sql.system import lookup
from phantomdb.frontends.sql.system.expressions import expression_text, string_text
from phantomdb.frontends.sql.system.types import (
    RECORD_OID,
    TRIGGER_OID,
    VOID_OID,
)
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, StoredExpression
from phantomdb.query.errors import WrongObjectType
from phantomdb.query.functions.text.quoting import quote_ident

MODES = {"i": "IN", "o": "OUT", "b": "INOUT", "v": "VARIADIC", "t": "OUT"}
DEFAULT_COST, DEFAULT_ROWS = 100.0, 1000.0


class Parameter(NamedTuple):
    """A parameter as pg_proc describes it. `mode`: as in pg_proc.proargmodes; `type`: an oid."""

    name: str
    mode: str
    type: int
    default: StoredExpression | None = None


def parameters(function: Function) -> list[Parameter]:
    """All, in their order."""
    inputs = [
        Parameter(item.name, "i", lookup.declared_oid(item.type, item.domain), item.default)
        for item in function.parameters
    ]
    domains = function.domains or (None,) * len(function.columns)
    outputs = [
        Parameter(name, "o", lookup.declared_oid(type_, domain))
        for (name, type_), domain in zip(function.columns, domains, strict=False)
    ]
    modes = function.modes
    if not function.language:  # release 799e944 stored no modes
        passed, returned = {item.name for item in inputs}, {item.name for item in outputs if function.has_outputs}
        modes = "".join("b" if item.name in returned else "i" for item in inputs)
        outputs.sort(key=lambda item: item.name not in passed)
        modes += ("t" if function.is_set and "b" not in modes else "o") * (len(outputs) - modes.count("b"))
    found = []
    for position, mode in enumerate(modes):
        shown = "o" if position in function.out_positions else mode
        output = outputs.pop(0) if mode in "obt" else None
        found.append((output if output and mode != "b" else inputs.pop(0))._replace(mode=shown))
    return found


def argument_oids(function: Function) -> list[int]:
    return [lookup.declared_oid(item.type, item.domain) for item in function.inputs]


def result_oid(function: Function) -> int:
    if function.is_trigger:
        return TRIGGER_OID
    if function.is_procedure:
        return RECORD_OID if function.columns else VOID_OID
    if len(function.columns) > 1:
        return RECORD_OID
    return lookup.declared_oid(
        function.columns[0][1] if function.columns else function.result, next(iter(function.domains), None)
    )


def language_of(function: Function) -> str:
    return function.language or ("plpgsql" if function.block or function.is_trigger else "sql")


def default_text(catalog: Catalog, function: Function, parameter: Parameter) -> str | None:
    return None if parameter.default is None else expression_text(catalog, function, parameter.default)


def _parameter_text(catalog: Catalog, item: Parameter, has_mode: bool) -> str:
    words = [MODES[item.mode] * has_mode, item.name and quote_ident(item.name), lookup.type_name(catalog, item.type)]
    return " ".join(filter(None, words))


def arguments_text(catalog: Catalog, function: Function, *, has_defaults: bool = True) -> str:
    return ", ".join(
        _parameter_text(catalog, item, item.mode != "i" or function.is_procedure)
        + (f" DEFAULT {default_text(catalog, function, item)}" if has_defaults and item.default else "")
        for item in parameters(function)
        if item.mode != "t"
    )


def result_text(catalog: Catalog, function: Function) -> str | None:
    if function.is_procedure:
        return None
    if columns := [_parameter_text(catalog, item, False) for item in parameters(function) if item.mode == "t"]:
        return f"TABLE({', '.join(columns)})"
    return "SETOF " * function.is_set + lookup.type_name(catalog, result_oid(function))


def definition(catalog: Catalog, function: Function) -> str:
    """CREATE OR REPLACE FUNCTION ... Raises WrongObjectType for an aggregate."""
    if function.aggregate is not None:
        raise WrongObjectType(f'"{function.name}" is an aggregate function')
    word, body = "procedure" if function.is_procedure else "function", function.block or function.text
    name = lookup.with_schema(catalog, function.schema, function.name)
    lines = [f"CREATE OR REPLACE {word.upper()} {name}({arguments_text(catalog, function)})"]
    if not function.is_procedure:
        lines.append(f" RETURNS {result_text(catalog, function)}")
    lines.append(f" LANGUAGE {language_of(function)}")
    lines.append(
        f" {function.volatility.upper()}" * (function.volatility != "volatile")
        + " STRICT" * function.is_strict
        + " SECURITY DEFINER" * function.is_definer
        + ("" if function.cost in (None, DEFAULT_COST) else f" COST {function.cost:g}")
        + ("" if function.rows in (None, DEFAULT_ROWS) else f" ROWS {function.rows:g}")
    )
    for setting, value in function.settings:
        values = [part.strip().strip('"') for part in value.split(",")] if setting == "search_path" else [value]
        lines.append(f" SET {quote_ident(setting)} TO {', '.join(map(string_text, values))}")
    quote = f"${word}"
    while quote in body:
        quote += "x"
    return "".join(
        f"{line}\n" for line in (*lines, shown_body(catalog, function) or f"AS {quote}${body}{quote}$") if line
    )
