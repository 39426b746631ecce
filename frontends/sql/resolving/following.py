"""What the change of an object means for the definitions that name it.

Their resolved forms stay as they are, unless a relation's columns get other numbers. Their field `text` is printed
anew: a body runs from it, and programs and the nodes of earlier releases read it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from msgspec.structs import replace

from phantomdb.frontends.sql.resolving.printer import Style, body_text, columns_of, printed
from phantomdb.query.catalog.catalog import Catalog, changed_part, scope_of
from phantomdb.query.catalog.kinds.dependencies import BY_NAME, mentioning
from phantomdb.query.catalog.objects import CatalogObject, Domain, Extension, Function, Schema, Table, View
from phantomdb.query.catalog.resolved.holders import Holder, with_holders
from phantomdb.query.catalog.work import Change
from phantomdb.query.values import Composite, Enumeration

Owner = Table | View | Domain | Function


def followed(catalog: Catalog, apply: Callable[[Catalog], Change], *, moves_columns: bool = False) -> Change:
    """Applies a step of a definition. `moves_columns`: columns keep their names, but may get other numbers."""
    change = apply(catalog)
    renamed, widened = _changed(catalog, change.catalog)
    if not (renamed or widened):
        return change
    if (before := _with_users(catalog, renamed, _resolved, by_texts=True)) is not catalog:
        change = apply(before)  # what an earlier release has stored had to be resolved under the old names
    after = change.catalog
    for number in renamed if moves_columns else ():
        old, new = (columns_of(one, one.get(number)) for one in (before, after))
        places = {name: place for place, name in new.items()}
        numbers = {place: places[name] for place, name in old.items() if name in places}
        after = _with_users(after, {number}, partial(_renumbered, number, numbers))
    after = _with_users(after, widened, _printed, Function) if after.has_functions else after
    return change._replace(catalog=_with_users(after, renamed, _printed))


def _changed(before: Catalog, after: Catalog) -> tuple[set[int], set[int]]:
    """Returns the ids of the objects in which a name has changed, and of those that only have other columns or
    overloads beside the old ones."""
    renamed, widened = set[int](), set[int]()
    for number in after.objects.differences(before.objects):
        old, new = before.get(number), after.get(number)
        if isinstance(new, Function):
            widened.update(other.id for other in after.functions(new.schema, new.name) if other.id != number)
        if old is None or new is None:
            continue
        had, has = columns_of(before, changed_part(old, new)), columns_of(after, changed_part(new, old))
        if _names_in(old) != _names_in(new) or any(has.get(place, name) != name for place, name in had.items()):
            renamed.update(_named_by(after, new))
        elif had != has:  # a plan tells which columns a table had, but not which a view had
            is_in_plans = isinstance(new, Table) or (isinstance(new, View) and new.partition is not None)
            (widened if is_in_plans else renamed).add(number)
    return renamed, widened


def _names_in(item: CatalogObject) -> object:
    labels = item.labels if isinstance(item, Enumeration) else item.names if isinstance(item, Composite) else ()
    return type(item), item.name, getattr(item, "schema", 0), labels


def _named_by(catalog: Catalog, item: CatalogObject) -> Iterator[int]:
    yield item.id
    if isinstance(item, Schema | Extension):
        yield BY_NAME
        yield from (other.id for other in catalog.objects.values() if scope_of(other) == item.id)


def _with_users(
    catalog: Catalog,
    numbers: set[int],
    change: Callable[[Catalog, Owner, Holder], Holder],
    kind: type[object] = object,
    *,
    by_texts: bool = False,
) -> Catalog:
    """Changes the definitions in the objects of a kind that name one of these. `by_texts`: also those that may, for
    the plans of earlier releases have no trace of some casts and inlined functions."""
    if not numbers:
        return catalog
    users = {item.id for item in mentioning(catalog, numbers, with_relations=kind is not Function)} | numbers
    named = [item for item in map(catalog.get, numbers) if by_texts and item and not isinstance(item, Table | View)]

    def if_named(owner: Owner, holder: Holder) -> Holder:
        return (
            change(catalog, owner, holder) if any(one.name.lower() in holder.text.lower() for one in named) else holder
        )

    after = catalog
    for item in catalog.objects.values() if named else map(catalog.get, sorted(users)):
        if isinstance(item, Owner) and isinstance(item, kind):
            new = with_holders(item, partial(change, catalog, item) if item.id in users else partial(if_named, item))
            after = after if new is item else after.with_object(new)
    return after


def _resolved(catalog: Catalog, owner: Owner, holder: Holder) -> Holder:
    if holder.resolved is not None or isinstance(holder, Function) or holder.text in ("", "true", "false"):
        return holder
    from phantomdb.frontends.sql.upgrade import resolved_of

    resolved = resolved_of(catalog, owner, holder)
    return holder if resolved is None else replace(holder, resolved=resolved)


def _renumbered(relation: int, numbers: dict[int, int], _catalog: Catalog, _owner: Owner, holder: Holder) -> Holder:
    resolved = holder.resolved and holder.resolved.renumbered(numbers, relation)
    return holder if resolved == holder.resolved else replace(holder, resolved=resolved)


def _printed(catalog: Catalog, owner: Owner, holder: Holder) -> Holder:
    if holder.resolved is None:
        return holder
    if isinstance(holder, Function):
        text = body_text(catalog, holder)
    else:
        text = printed(catalog, owner, holder.resolved, Style.WRITTEN)
    return holder if text == holder.text else replace(holder, text=text)
