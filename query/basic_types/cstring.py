"""cstring, and the functions that read and write the modifiers of types with it. pgTAP spells types by them."""

from __future__ import annotations

from functools import partial

from phantomdb.query.errors import ArraySubscriptError, InvalidParameterValue, NullValueNotAllowed
from phantomdb.query.functions.registry import scalar
from phantomdb.query.types import DataType, registry
from phantomdb.query.types.index import WITH_MODIFIERS
from phantomdb.query.values import INT, array


@registry.register
class CString(DataType):
    """A text that no column can hold."""

    name, oid, array_oid = "cstring", 2275, 1263
    category, typtype, size = "P", "p", -2
    is_comparable = False

    def parse(self, text: str) -> str:
        return text


def _read_modifiers(name: str, texts: list[object]) -> int:
    definition = registry.named(name)
    assert definition is not None
    if not texts or isinstance(texts[0], list):
        raise ArraySubscriptError("typmod array must be one-dimensional")
    if None in texts:
        raise NullValueNotAllowed("typmod array must not contain nulls")
    numbers = [INT.data_type.parse(str(text)) for text in texts]
    if len(numbers) > WITH_MODIFIERS[name] or numbers[0] < 0:
        raise InvalidParameterValue("invalid type modifier")
    return definition.declare(numbers).data_type.typmod


def _write_modifiers(name: str, typmod: int) -> str:
    """Returns what follows the name of the type. As in PostgreSQL, that includes the words on the time zone."""
    definition = registry.named(name)
    assert definition is not None
    return definition.spell(None if typmod < 0 else typmod).removeprefix(definition.spell().partition(" with")[0])


CSTRING = CString.declare()
for _name in WITH_MODIFIERS:
    scalar(
        f"{_name}typmodin", (array(CSTRING),), INT, partial(_read_modifiers, _name), summary="modifiers as atttypmod"
    )
    scalar(f"{_name}typmodout", (INT,), CSTRING, partial(_write_modifiers, _name), summary="atttypmod as it is written")
