"""Sequences: the options that CREATE SEQUENCE, ALTER SEQUENCE and identity columns share."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from msgspec import Struct, field

from phantomdb.frontends.sql.binding.datatypes import type_of
from phantomdb.frontends.sql.definitions.nodes import option_integer, options
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import SequenceDefinition, alter_sequence, with_sequence_type
from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue, SyntaxFailure
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_NUMBERS = {"increment": "increment", "start": "start", "cache": "cache", "minvalue": "minimum", "maxvalue": "maximum"}


class SequenceOptions(Struct):
    """`values`: fields of a SequenceDefinition, as far as named. `owner`: the parts of table.column, or () for NONE."""

    values: dict[str, Any] = field(default_factory=dict)
    type: Type | None = None
    owner: list[str] | None = None
    is_restarted: bool = False
    restart: int | None = None  # the next value; None: the start


def sequence_options(items: Iterable[pg.Node], *, of_sequence: bool = False, schema: str = "") -> SequenceOptions:
    """Reads the options of a sequence. `of_sequence`: AS, OWNED BY and RESTART are options, too. `schema`: of the
    column's table. Raises SyntaxFailure or InvalidParameterValue."""
    chosen = SequenceOptions()
    for name, option in options(items).items():
        argument, position = option.get("arg", {}), option.get("location")
        if name in _NUMBERS:  # NO MINVALUE has no argument
            chosen.values[_NUMBERS[name]] = option_integer(option) if argument else None
        elif name == "cycle":
            chosen.values["is_cyclic"] = argument["Boolean"].get("boolval", False)
        elif name == "sequence_name" and not of_sequence:
            names = names_of(argument["List"]["items"])
            if len(names) > 1 and names[:-1] != [schema]:
                raise FeatureNotSupported(
                    "the sequence of a column belongs to the schema of its table", position=position
                )
            chosen.values["name"] = names[-1]
        elif name == "as" and of_sequence:
            chosen.type = type_of(argument["TypeName"])
            if chosen.type.kind is not Kind.INT:
                raise InvalidParameterValue("sequence type must be smallint, integer, or bigint", position=position)
        elif name == "owned_by" and of_sequence:
            names = names_of(argument["List"]["items"])
            chosen.owner = [] if names == ["none"] else names
        elif name == "restart" and of_sequence:
            chosen.is_restarted, chosen.restart = True, option_integer(option) if argument else None
        else:
            raise SyntaxFailure(f"{name.upper().replace('_', ' ')} is not an option here", position=position)
    return chosen


def altered(catalog: Catalog, sequence: int, chosen: SequenceOptions) -> Catalog:
    """Changes the named options of a sequence."""
    if chosen.type is not None:
        catalog = with_sequence_type(catalog, sequence, chosen.type)
    if not chosen.values:
        return catalog
    old = catalog.sequence(sequence)
    settings = {
        "start": old.start,
        "increment": old.increment,
        "minimum": old.minimum,
        "maximum": old.maximum,
        "is_cyclic": old.is_cyclic,
        "cache": old.cache,
        **chosen.values,
    }
    return alter_sequence(catalog, sequence, SequenceDefinition("sequence", **settings))
