"""CREATE TYPE ... AS RANGE, as a function of the catalog. It makes two objects: the range type and its multirange."""

from __future__ import annotations

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import FeatureNotSupported, UndefinedObject
from phantomdb.query.types import Kind, Type, UserRange


def create_range(
    catalog: Catalog, schema: int, name: str, subtype: Type, multirange: tuple[int, str] | None = None
) -> Change:
    """Creates a range type and its multirange type. `multirange`: the schema and the name of the multirange type, if
    they are declared. Raises DuplicateObject if a name is taken, and UndefinedObject or FeatureNotSupported if the
    subtype cannot have ranges."""
    inner = subtype.innermost
    if not subtype.data_type.is_comparable:
        raise UndefinedObject(f'data type {subtype} has no default operator class for access method "btree"')
    if inner.enumeration or inner.composite or inner.kind in (Kind.JSON, Kind.ANY):
        raise FeatureNotSupported(f"ranges of {subtype} are not supported: only of built-in types other than JSON")
    other_schema, other_name = multirange or (schema, _multirange_name(name))
    number, other_number = catalog.new_id(), catalog.new_id()
    catalog = catalog.with_object(UserRange(number, schema, names.checked(name), subtype, other_number))
    other = UserRange(other_number, other_schema, names.checked(other_name), subtype, number, is_multirange=True)
    return Change(catalog.with_object(other), created=number)


def _multirange_name(name: str) -> str:
    """Derives the name of a multirange type from that of its range type, as PostgreSQL does."""
    whole = name.replace("range", "multirange", 1) if "range" in name else f"{name}_multirange"
    return whole.encode()[: names.MAX_NAME_BYTES].decode(errors="ignore")


def type_of_range(catalog: Catalog, item: UserRange) -> Type:
    """The type that the object stands for."""
    from phantomdb.query.types.ranges.interface import types_of

    partner = catalog.objects[item.partner]
    assert isinstance(partner, UserRange)
    return types_of(partner, item)[1] if item.is_multirange else types_of(item, partner)[0]
