"""The polymorphic types of users' functions, by the rules of PostgreSQL's manual, section 38.2.5.

    declared    f(anyarray, anyelement) RETURNS anyarray
    called      f(ARRAY[1, 2], NULL)        deduced: anyelement is integer, so the NULL is one, and the result integer[]

No value has such a type. There are two families, which are deduced apart: the arguments of `anyelement` and its kin
must agree exactly, and those of `anycompatible` and its kin are converted to a common type.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from phantomdb.query.types import DataType
from phantomdb.query.types.registry import register
from phantomdb.query.values import TEXT, Kind, Type, array
from phantomdb.query.values.coercion import Context, can_cast, common_type, same_shape, without_parameters


class Family(NamedTuple):
    """The names of a family's types. Each of `elements` stands for the same type."""

    elements: tuple[str, ...]
    array: str
    range: str
    multirange: str

    @property
    def names(self) -> tuple[str, ...]:
        return *self.elements, self.array, self.range, self.multirange


EXACT = Family(("anyelement", "anynonarray", "anyenum"), "anyarray", "anyrange", "anymultirange")
COMPATIBLE = Family(
    ("anycompatible", "anycompatiblenonarray"), "anycompatiblearray", "anycompatiblerange", "anycompatiblemultirange"
)
FAMILIES = {name: family for family in (EXACT, COMPATIBLE) for name in family.names}
_OIDS = (2283, 2776, 3500, 2277, 3831, 4537, 5077, 5079, 5078, 5080, 4538)
Deduced = Mapping[str, Type]  # by the names of polymorphic types


class _Polymorphic(DataType):
    category, typtype = "P", "p"
    is_declarable = False

    def parse(self, text: str) -> str:
        return text


for _name, _oid in zip(FAMILIES, _OIDS, strict=True):
    _size = 4 if _name in FAMILIES[_name].elements else -1
    register(type(_name, (_Polymorphic,), {"name": _name, "oid": _oid, "size": _size, "__module__": __name__}))


def polymorphic(name: str) -> Type:
    return Type(Kind.TEXT, name=name)


def is_polymorphic(type_: Type) -> bool:
    return type_.name in FAMILIES


def variadic_element(type_: Type) -> Type | None:
    """The type of each argument that a VARIADIC parameter of this type gathers; None: it is no array."""
    family = FAMILIES.get(type_.name)
    return polymorphic(family.elements[0]) if family is not None and type_.name == family.array else type_.element


def can_deduce(result: Type, declared: Iterable[Type]) -> bool:
    """Whether arguments of the declared types tell the type of a result. An element does not tell a range."""
    family = FAMILIES.get(result.name)
    if family is None:
        return True
    spans = (family.range, family.multirange)
    return any(type_.name in (spans if result.name in spans else family.names) for type_ in declared)


def deduced(declared: Sequence[Type], actual: Sequence[Type | None]) -> Deduced | None:
    """What the polymorphic types stand for in a call; a name is missing if the arguments do not tell. `actual`: None
    for an argument without a type. Returns None if the arguments do not fit."""
    found: dict[str, Type] = {}
    for family in (EXACT, COMPATIBLE):
        own = [(type_.name, given) for type_, given in zip(declared, actual, strict=True) if type_.name in family.names]
        if own:
            if (of_family := _deduced(family, own)) is None:
                return None
            found |= of_family
    return found


def _deduced(family: Family, arguments: Sequence[tuple[str, Type | None]]) -> dict[str, Type] | None:
    elements, arrays, spans = list[Type](), list[Type](), list[Any]()
    for name, given in arguments:
        if given is None:
            continue
        if name in family.elements:
            elements.append(without_parameters(given))
        elif name == family.array and given.element is not None:
            arrays.append(given)
            elements.append(without_parameters(given.innermost))
        elif name != family.array and given.data_type.typtype == ("r" if name == family.range else "m"):
            spans.append(given.data_type)
        else:
            return None
    if any(span.range_type != spans[0].range_type for span in spans):
        return None
    elements[:0] = [span.element_type for span in spans[:1]]
    names = {name for name, _ in arguments}
    if not elements:
        if "anyenum" in names:
            return None
        if family is EXACT:
            return {}
    element = _common(elements) if family is COMPATIBLE else elements[0]
    must_agree = elements if family is EXACT else elements[: bool(spans)]  # the bounds of a range are not converted
    if element is None or not all(_is_same(element, other) for other in must_agree):
        return None
    if any(name.endswith("nonarray") for name in names) and element.element is not None:
        return None
    if "anyenum" in names and element.enumeration is None:
        return None
    found = dict.fromkeys(family.elements, element)
    if element.element is None:  # PostgreSQL has no arrays of arrays, only more dimensions
        found[family.array] = _with_element(arrays[0], element) if arrays else array(element)
    if spans:
        found |= {family.range: spans[0].range_type, family.multirange: spans[0].multirange_type}
    return found


def _common(types: Sequence[Type]) -> Type | None:
    common = common_type(types) if types else TEXT
    if common is None or not all(can_cast(type_, common, Context.IMPLICIT) for type_ in types):
        return None
    return without_parameters(common)


def _is_same(one: Type, other: Type) -> bool:
    """Arrays of different dimensions have one type in SQL."""
    return (one.element is None) is (other.element is None) and same_shape(one.innermost, other.innermost)


def _with_element(type_: Type, element: Type) -> Type:
    return element if type_.element is None else array(_with_element(type_.element, element))


def converted_to(declared: Type, actual: Type | None, types: Deduced) -> Type | None:
    """The type that an argument gets; None: the call does not tell. An array keeps its dimensions."""
    if not is_polymorphic(declared):
        return declared
    wanted = types.get(declared.name)
    if wanted is None or wanted.element is None or actual is None:
        return wanted
    return _with_element(actual, wanted.innermost)
