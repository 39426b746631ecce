"""The warnings for a statement that stores other values than it would in PostgreSQL, as far as its plan tells."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles


def of_styles(used: Iterable[object], styles: Styles) -> Iterator[str]:
    """A warning for each view or default that writes a value as a text, since it does so in the default formats."""
    for item in used:
        definitions: dict[str, object] = {}
        if isinstance(item, View):
            definitions = {f'view "{item.name}"': item.query}
        elif isinstance(item, Table):
            definitions = {f'the default of "{one.name}"': one.default.bound for one in item.columns if one.default}
        for name, definition in definitions.items():
            if any(value.type.data_type.styled_format(styles) for value in _written_values(definition)):
                yield f"{name} makes a text without regard to DateStyle or the like; name the format, as with to_char()"


def _written_values(definition: object) -> Iterator[plan.Expression]:
    for part in walk(definition):
        if isinstance(part, plan.Cast) and part.type.innermost.is_text:
            yield part.argument
        elif isinstance(part, plan.Call) and part.overload.writes_arguments:
            yield from part.arguments
