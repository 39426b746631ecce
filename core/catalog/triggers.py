"""CREATE, ALTER and DROP TRIGGER, as functions of the catalog."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.catalog import names
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.dependencies import columns_of
from phantomdb.core.catalog.objects import OLD, Table, Trigger
from phantomdb.core.catalog.work import Change
from phantomdb.core.errors.statements import DuplicateObject, UndefinedObject


def create_trigger(catalog: Catalog, table: int, trigger: Trigger, may_replace: bool) -> Change:
    """Raises DuplicateObject if the name is taken and `may_replace` is false."""
    of, name = catalog.table(table), names.checked(trigger.name)
    if not may_replace and any(other.name == name for other in of.triggers):
        raise DuplicateObject(f'trigger "{name}" for relation "{of.name}" already exists', table=of.name)
    others = tuple([other for other in of.triggers if other.name != name])
    return Change(catalog.with_object(replace(of, triggers=(*others, trigger))))


def drop_trigger(catalog: Catalog, table: int, name: str) -> Change:
    """Raises UndefinedObject if the table has no such trigger."""
    of = catalog.table(table)
    dropped = _named(of, name)
    return Change(
        catalog.with_object(replace(of, triggers=tuple([trigger for trigger in of.triggers if trigger is not dropped])))
    )


def uses_column(trigger: Trigger, column: int) -> bool:
    used: set[int | None] = {*columns_of(trigger.condition)}
    for step in trigger.steps:
        used |= {step.column} | columns_of(step.value)
    return column in used or OLD + column in used or column in trigger.columns


def rename_trigger(catalog: Catalog, table: int, name: str, new_name: str) -> Change:
    """Raises UndefinedObject if it is missing, and DuplicateObject if the new name is taken."""
    trigger = _named(catalog.table(table), name)
    return create_trigger(
        drop_trigger(catalog, table, name).catalog, table, replace(trigger, name=names.checked(new_name)), False
    )


def enable_triggers(catalog: Catalog, table: int, name: str | None, is_enabled: bool) -> Change:
    """`name` None: all of the table. May raise UndefinedObject."""
    of = catalog.table(table)
    meant = of.triggers if name is None else (_named(of, name),)
    return Change(
        catalog.with_object(
            replace(
                of,
                triggers=tuple(
                    [
                        replace(trigger, is_enabled=is_enabled) if trigger in meant else trigger
                        for trigger in of.triggers
                    ]
                ),
            )
        )
    )


def _named(table: Table, name: str) -> Trigger:
    trigger = next((trigger for trigger in table.triggers if trigger.name == name), None)
    if trigger is None:
        raise UndefinedObject(f'trigger "{name}" for table "{table.name}" does not exist', table=table.name)
    return trigger
