"""Which fields of the structs of plan.py hold other parts, and whether a part reads or creates what they hold."""

from __future__ import annotations

import re
from functools import cache
from inspect import get_annotations

from msgspec import Struct

from phantomdb.query.plans import plan

_CLASSES = {
    name: class_
    for name, class_ in vars(plan).items()
    if isinstance(class_, type) and class_.__module__ == plan.__name__ and issubclass(class_, Struct)
}


class _PartNames(dict[type, tuple[str, ...]]):
    """By class, the fields that hold parts of a plan; none for classes outside of plan.py."""

    def __missing__(self, cls: type) -> tuple[str, ...]:
        written = {name: text for base in reversed(cls.__mro__) for name, text in get_annotations(base).items()}
        names = self[cls] = tuple(
            name
            for name in getattr(cls, "__struct_fields__", ())
            if _CLASSES.keys() & re.findall(r"\w+", str(written[name]))
        )
        return names


PART_NAMES = _PartNames()


# Fields that hold the columns that a part creates, not those that it reads.
_CREATED: dict[type, tuple[str, ...]] = {
    plan.ScanColumn: ("column",),
    plan.Item: ("column",),
    plan.Values: ("columns",),
    plan.CommonScan: ("columns",),
    plan.TableFunction: ("columns", "ordinality"),
    plan.SetOperation: ("columns",),
    plan.Aggregate: ("grouping",),
}


def creating_names(cls: type) -> tuple[str, ...]:
    """The fields that hold the columns that a part creates."""
    return _CREATED.get(cls, ())


@cache
def reading_names(cls: type) -> tuple[str, ...]:
    """The fields of PART_NAMES that hold what a part reads."""
    return tuple(name for name in PART_NAMES[cls] if name not in creating_names(cls))
