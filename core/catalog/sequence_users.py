"""Views, defaults and checks that name a sequence in a call such as nextval('receipt').

The call looks its name up when it runs. So DROP SEQUENCE has to find such users, and a new name has to reach them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog, relation_named
from phantomdb.core.catalog.dependencies import parts
from phantomdb.core.catalog.objects import Sequence as SequenceObject
from phantomdb.core.catalog.objects import StoredExpression, Table, View
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import transform

T = TypeVar("T", View, StoredExpression)


def relation_text(part: object) -> str | None:
    """The constant by which a call names a relation; None: `part` is no such call."""
    if not isinstance(part, plan.Call) or not part.overload.names_relation:
        return None
    texts = [item.value for item in parts(part.arguments[0]) if isinstance(item, plan.Literal)]
    return texts[0] if len(texts) == 1 and isinstance(texts[0], str) else None


def _name_in(part: object, catalog: Catalog, sequence: SequenceObject, search_path: Sequence[str]) -> str | None:
    """The text by which a call names the sequence; None: `part` is no such call."""
    if (text := relation_text(part)) is None:
        return None
    named = relation_named(catalog, catalog.schema_by_id(sequence.schema).database, search_path, text)
    return text if named is not None and named.id == sequence.id else None


def with_sequence_renamed(
    before: Catalog, after: Catalog, sequence: SequenceObject, search_path: Sequence[str], name: str
) -> Catalog:
    """Returns `after`, in which the calls that named the sequence in `before` say `name`."""

    def renamed(holder: T) -> T:
        for old in {text for part in parts(holder) if (text := _name_in(part, before, sequence, search_path))}:
            change = _renaming(old, name)
            holder = replace(holder, text=holder.text.replace(_quoted(old), _quoted(name)))
            if isinstance(holder, View):
                holder = replace(holder, query=transform(holder.query, change))
            else:
                holder = holder.changed(partial(transform, function=change))
        return holder

    for item in list(after.objects.values()):
        now = renamed(item) if isinstance(item, View) else item
        if isinstance(item, Table):
            now = replace(
                item,
                columns=tuple([replace(one, default=one.default and renamed(one.default)) for one in item.columns]),
                checks=tuple([replace(one, condition=renamed(one.condition)) for one in item.checks]),
                materialized=item.materialized and renamed(item.materialized),
            )
        if now != item:
            after = after.with_object(now)
    return after


def _renaming(old: str, new: str) -> Callable[[object], object]:
    def literal(part: object) -> object:
        return replace(part, value=new) if isinstance(part, plan.Literal) and part.value == old else part

    def call(part: object) -> object:
        if not isinstance(part, plan.Call) or not part.overload.names_relation:
            return part
        return replace(part, arguments=(transform(part.arguments[0], literal), *part.arguments[1:]))

    return call


def _quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
