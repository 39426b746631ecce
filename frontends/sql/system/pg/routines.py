"""pg_catalog: functions, aggregates and triggers."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache, partial

from phantomdb.frontends.sql.system import built_ins, lookup, oids, routines
from phantomdb.frontends.sql.system.built_ins import BuiltIn
from phantomdb.frontends.sql.system.definitions import trigger_condition
from phantomdb.frontends.sql.system.objects import Directory
from phantomdb.frontends.sql.system.ownership import owned
from phantomdb.frontends.sql.system.pg.database import Homes, in_homes, per_extensions
from phantomdb.frontends.sql.system.table import CommonRows, Row, VirtualContext, own, table
from phantomdb.frontends.sql.system.types import type_oid
from phantomdb.query.basic_types.polymorphic import variadic_element
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Support, Transition
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.types.user_oids import oid

_OF_AN_ORDER = ("mode", "percentile_cont", "percentile_disc")  # their last argument is that of WITHIN GROUP


def _built_in(number: int, item: BuiltIn) -> Row:
    row: dict[str, object] = {
        "oid": number,
        "proname": item.name,
        "prosrc": item.name,
        "pronargs": len(item.arguments),
        "prorettype": item.result,
        "proargtypes": item.arguments,
    }
    if (overload := item.overload) is None:
        return row
    if item.name.startswith("_pg_"):
        row["pronamespace"] = oids.INFORMATION_SCHEMA
    columns = built_ins.result_columns(overload)
    modes = ["i"] * (len(item.arguments) - overload.is_variadic) + ["v"] * overload.is_variadic + ["o"] * len(columns)
    if columns or overload.is_variadic:
        row |= {"proargmodes": modes, "proallargtypes": item.arguments + [type_ for _, type_ in columns]}
    return row | {
        "prokind": {FunctionKind.AGGREGATE: "a", FunctionKind.WINDOW: "w"}.get(overload.kind, "f"),
        "proisstrict": overload.is_strict,
        "proleakproof": overload.is_leakproof,
        "proretset": overload.kind is FunctionKind.TABLE,
        "prorows": routines.DEFAULT_ROWS * (overload.kind is FunctionKind.TABLE),
        "provolatile": overload.volatility.value[0],
        "pronargdefaults": overload.optional,
        "provariadic": item.arguments[-1] if overload.is_variadic else 0,
        "proargnames": [""] * len(item.arguments) + [name for name, _ in columns] if columns else None,
    }


def _built_ins(homes: Homes) -> Iterator[Row]:
    for number, item in (built_ins.names_alone() | built_ins.registered()).items():
        yield from in_homes(homes, item.extension, _built_in(number, item), "pronamespace")


_with_extensions = per_extensions(_built_ins)


@lru_cache(maxsize=4)
def _with_supports(rows: CommonRows, supports: tuple[tuple[int, str, int], ...]) -> CommonRows:
    more = [_built_in(number, BuiltIn(name, [state], state)) for number, name, state in supports]
    return CommonRows([*rows.rows, *more]) if more else rows


def _common_functions(directory: Directory) -> CommonRows:
    supports = [(number, item.name, item.result) for number, item in built_ins.of_aggregates(directory).items()]
    return _with_supports(_with_extensions(directory), tuple(supports))


@table(
    "pg_catalog.pg_proc",
    """oid oid, proname name, pronamespace oid=11, proowner oid=10, prolang oid=12, procost real=1, prorows real=0,
    provariadic oid=0, prosupport regproc=0, prokind char=f, prosecdef bool=f, proleakproof bool=f, proisstrict bool=t,
    proretset bool=f, provolatile char=i, proparallel char=s, pronargs smallint, pronargdefaults smallint=0, prorettype
    oid, proargtypes oidvector, proallargtypes oid[], proargmodes char[], proargnames text[], proargdefaults text,
    protrftypes oid[], prosrc text, probin text, prosqlbody text, proconfig text[], proacl text[]""",
    keys=own("oid proname"),
    common=_common_functions,
)
def _functions(context: VirtualContext) -> Iterator[Row]:
    for _, function in context.selected.all(Function):
        yield _function(context.catalog, function) | owned(context.catalog, function, "pro")


def _function(catalog: Catalog, function: Function) -> dict[str, object]:
    parameters = routines.parameters(function)
    modes, names = [item.mode for item in parameters], [item.name for item in parameters]
    are_inputs, defaults = set(modes) <= {"i"}, [item for item in parameters if item.default is not None]
    variadic = variadic_element(function.parameters[-1].type) if function.is_variadic else None
    return {
        "oid": oid(function.id),
        "proname": function.name,
        "pronamespace": oid(function.schema),
        "prolang": oids.LANGUAGES[routines.language_of(function)],
        "prosrc": function.block or function.text,
        "prosqlbody": None if function.resolved is None else function.text,
        "prokind": "p" if function.is_procedure else "a" if function.aggregate else "f",
        "proisstrict": function.is_strict,
        "proparallel": "u",
        "proretset": function.is_set,
        "provolatile": "i" if function.aggregate else function.volatility[0],
        "procost": 1.0 if function.aggregate else function.cost or routines.DEFAULT_COST,
        "prosecdef": function.is_definer,
        "prorows": function.rows or routines.DEFAULT_ROWS * function.is_set,
        "prorettype": routines.result_oid(function),
        "pronargs": len(function.inputs),
        "proargtypes": routines.argument_oids(function),
        "proallargtypes": None if are_inputs else [item.type for item in parameters],
        "proargmodes": None if are_inputs else modes,
        "proargnames": names if any(names) else None,
        "provariadic": 0 if variadic is None else type_oid(variadic),
        "pronargdefaults": len(defaults),
        "proargdefaults": lambda: (
            ", ".join(routines.default_text(catalog, function, item) or "" for item in defaults) or None
        ),
        "proconfig": [f"{name}={value}" for name, value in function.settings] or None,
    }


def _built_in_aggregates(homes: Homes) -> Iterator[Row]:
    """They have no functions for their steps."""
    for number, item in built_ins.registered().items():
        if (
            item.overload is not None
            and item.overload.kind is FunctionKind.AGGREGATE
            and item.extension in ("", *homes)
        ):
            is_ordered = item.name in _OF_AN_ORDER
            yield {
                "aggfnoid": number,
                "aggkind": "o" if is_ordered else "n",
                "aggnumdirectargs": (len(item.arguments) - 1) * is_ordered,
                "aggtranstype": built_ins.type_named("internal"),
            }


@table(
    "pg_catalog.pg_aggregate",
    """aggfnoid regproc, aggkind char=n, aggnumdirectargs smallint=0, aggtransfn regproc=0, aggfinalfn regproc=0,
    aggcombinefn regproc=0, aggserialfn regproc=0, aggdeserialfn regproc=0, aggmtransfn regproc=0, aggminvtransfn
    regproc=0, aggmfinalfn regproc=0, aggfinalextra bool=f, aggmfinalextra bool=f, aggfinalmodify char=r,
    aggmfinalmodify char=r, aggsortop oid=0, aggtranstype oid, aggtransspace int=0, aggmtranstype oid=0, aggmtransspace
    int=0, agginitval text, aggminitval text""",
    keys=own("aggfnoid"),
    common=per_extensions(_built_in_aggregates),
)
def _aggregates(context: VirtualContext) -> Iterator[Row]:
    def number(support: Support | None, transition: Transition) -> int:
        if support is None or not support.name:
            return oid(support.function) if support else 0
        named, state = built_ins.with_name(context.directory, support.name), type_oid(transition.state)
        return min(named, key=lambda other: named[other].arguments[:1] != [state], default=0)

    def columns(prefix: str, transition: Transition) -> dict[str, object]:
        return {
            f"{prefix}transfn": number(transition.step, transition),
            f"{prefix}finalfn": number(transition.final, transition),
            f"{prefix}finalextra": transition.final_takes_arguments,
            f"{prefix}finalmodify": transition.final_modifies,
            f"{prefix}transtype": lookup.declared_oid(transition.state, transition.domain),
            f"{prefix}transspace": transition.space,
            f"{prefix}initval": transition.initial,
        }

    for _, function in context.selected.all(Function):
        if (aggregate := function.aggregate) is None:
            continue
        row = columns("agg", aggregate.plain)
        if aggregate.moving is not None:
            row |= columns("aggm", aggregate.moving) | {
                "aggminvtransfn": number(aggregate.moving.inverse, aggregate.moving)
            }
        yield row | {"aggfnoid": oid(function.id), "aggcombinefn": number(aggregate.combine, aggregate.plain)}


@table(
    "pg_catalog.pg_trigger",
    """oid oid, tgrelid oid, tgparentid oid, tgname name, tgfoid oid, tgtype smallint,
    tgenabled char, tgisinternal bool=f, tgconstrrelid oid=0, tgconstrindid oid=0, tgconstraint oid=0, tgdeferrable
    bool=f, tginitdeferred bool=f, tgnargs smallint, tgattr int2vector, tgargs bytea, tgqual text, tgoldtable name,
    tgnewtable name""",
    keys=own("oid tgrelid tgname tgconstraint"),
)
def _triggers(context: VirtualContext) -> Iterator[Row]:
    constraints = {(item.owner.id, item.name): item.oid for item in context.selected.constraints if item.kind == "t"}
    for entry in context.selected.triggers:
        trigger = entry.trigger
        bits = (
            not trigger.for_statement,
            not (trigger.is_after or trigger.is_instead),
            trigger.on_insert,
            trigger.on_delete,
            trigger.on_update,
            trigger.on_truncate,
            trigger.is_instead,
        )
        yield {
            "oid": entry.oid,
            "tgrelid": oid(entry.table.id),
            "tgparentid": entry.parent,
            "tgname": trigger.name,
            "tgfoid": built_ins.oid_of_name_alone(trigger.built_in) if trigger.built_in else oid(trigger.function),
            "tgconstraint": constraints.get((entry.table.id, trigger.name), 0),
            "tgdeferrable": trigger.is_deferrable,
            "tginitdeferred": trigger.is_deferred,
            "tgoldtable": trigger.old_table or None,
            "tgnewtable": trigger.new_table or None,
            "tgtype": sum(bit << place for place, bit in enumerate(bits)),
            "tgenabled": trigger.role[0].upper() if trigger.is_enabled else "D",
            "tgattr": list(trigger.columns),
            "tgnargs": len(trigger.arguments),
            "tgargs": b"".join(text.encode() + b"\0" for text in trigger.arguments),
            "tgqual": partial(trigger_condition, context.catalog, entry.table, trigger),
        }
