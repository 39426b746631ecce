"""pg_catalog: functions, aggregates and triggers."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.extensions import ALWAYS_THERE
from phantomdb.core.catalog.objects import Function, Support, Transition
from phantomdb.core.catalog.system import lookup, oids, routines
from phantomdb.core.catalog.system.definitions import trigger_condition
from phantomdb.core.catalog.system.oids import oid
from phantomdb.core.catalog.system.ownership import owned
from phantomdb.core.catalog.system.pg.database import stored_extensions
from phantomdb.core.catalog.system.table import Row, VirtualContext, table
from phantomdb.core.catalog.system.types import type_oid
from phantomdb.core.functions.registry import FunctionKind
from phantomdb.core.types.polymorphic import variadic_element


@table(
    "pg_catalog.pg_proc",
    """oid oid, proname name, pronamespace oid=11, proowner oid=10, prolang oid=12,
    procost real=1, prorows real=0, provariadic oid=0, prosupport regproc=-, prokind char, prosecdef bool=f,
    proleakproof bool=f, proisstrict bool, proretset bool, provolatile char, proparallel char=s, pronargs smallint,
    pronargdefaults smallint, prorettype oid, proargtypes oidvector, proallargtypes oid[], proargmodes char[],
    proargnames text[], proargdefaults text, protrftypes oid[], prosrc text, probin text, prosqlbody text, proconfig
    text[], proacl text[]""",
)
def _functions(context: VirtualContext) -> Iterator[Row]:
    for _, function in context.directory.all(Function):
        yield _function(context.catalog, function) | owned(context.catalog, function, "pro")
    stored = stored_extensions(context.directory)
    for extension, row in _built_in():
        if extension in stored:
            yield {**row, "pronamespace": stored[extension].namespace}
        elif not extension or extension in ALWAYS_THERE:
            yield row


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
        "prokind": "p" if function.is_procedure else "a" if function.aggregate else "f",
        "proisstrict": function.is_strict,
        "proparallel": "u",
        "proretset": function.is_set,
        "provolatile": "i" if function.aggregate else function.volatility[0],
        "procost": 1.0 if function.aggregate else 100.0,
        "prosecdef": function.is_definer,
        "prorows": 1000.0 * function.is_set,
        "prorettype": routines.result_oid(function),
        "pronargs": len(function.parameters),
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


@cache
def _built_in() -> list[tuple[str, Row]]:
    """Each with the name of its extension."""
    return [
        (
            overload.extension,
            {
                "oid": number,
                "proname": overload.name,
                "prosrc": overload.name,
                "prokind": {FunctionKind.AGGREGATE: "a", FunctionKind.WINDOW: "w"}.get(overload.kind, "f"),
                "proisstrict": overload.is_strict,
                "proretset": overload.kind is FunctionKind.TABLE,
                "provolatile": overload.volatility.value[0],
                "pronargs": len(arguments),
                "pronargdefaults": overload.optional,
                "prorettype": result,
                "proargtypes": arguments,
                "provariadic": arguments[-1] if overload.is_variadic else 0,
            },
        )
        for number, (overload, arguments, result) in routines.built_in().items()
    ]


@table(
    "pg_catalog.pg_aggregate",
    """aggfnoid regproc, aggkind char=n, aggnumdirectargs smallint=0, aggtransfn regproc, aggfinalfn regproc,
    aggcombinefn regproc, aggserialfn regproc=-, aggdeserialfn regproc=-, aggmtransfn regproc=-, aggminvtransfn
    regproc=-, aggmfinalfn regproc=-, aggfinalextra bool, aggmfinalextra bool=f, aggfinalmodify char, aggmfinalmodify
    char=r, aggsortop oid=0, aggtranstype oid, aggtransspace int, aggmtranstype oid=0, aggmtransspace int=0, agginitval
    text, aggminitval text""",
)
def _aggregates(context: VirtualContext) -> Iterator[Row]:
    catalog = context.catalog

    def name(support: Support | None) -> str:
        if support is None:
            return "-"
        return support.name or lookup.name_of(catalog, catalog.objects[support.function])

    def columns(prefix: str, transition: Transition) -> dict[str, object]:
        return {
            f"{prefix}transfn": name(transition.step),
            f"{prefix}finalfn": name(transition.final),
            f"{prefix}finalextra": transition.final_takes_arguments,
            f"{prefix}finalmodify": transition.final_modifies,
            f"{prefix}transtype": lookup.declared_oid(transition.state, transition.domain),
            f"{prefix}transspace": transition.space,
            f"{prefix}initval": transition.initial,
        }

    for _, function in context.directory.all(Function):
        if (aggregate := function.aggregate) is None:
            continue
        row = columns("agg", aggregate.plain)
        if aggregate.moving is not None:
            row |= columns("aggm", aggregate.moving) | {"aggminvtransfn": name(aggregate.moving.inverse)}
        # a regproc is a name, or else a number, which alone tells the functions of one name apart
        is_overloaded = len(catalog.functions(function.schema, function.name)) > 1
        own = str(oid(function.id)) if is_overloaded else name(Support(function.id))
        yield row | {"aggfnoid": own, "aggcombinefn": name(aggregate.combine)}


@table(
    "pg_catalog.pg_trigger",
    """oid oid, tgrelid oid, tgparentid oid, tgname name, tgfoid oid, tgtype smallint,
    tgenabled char, tgisinternal bool=f, tgconstrrelid oid=0, tgconstrindid oid=0, tgconstraint oid=0, tgdeferrable
    bool=f, tginitdeferred bool=f, tgnargs smallint, tgattr int2vector, tgargs bytea, tgqual text, tgoldtable name,
    tgnewtable name""",
)
def _triggers(context: VirtualContext) -> Iterator[Row]:
    has_constraints = any(entry.trigger.is_constraint for entry in context.directory.triggers.values())
    listed = context.directory.constraints.values() if has_constraints else ()
    constraints = {(item.owner.id, item.name): item.oid for item in listed if item.kind == "t"}
    for entry in context.directory.triggers.values():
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
            "tgfoid": oids.hashed_oid(trigger.built_in) if trigger.built_in else oid(trigger.function),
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
