"""The extension citext: text that is compared, ordered and matched without regard to case, and stored as written.

As in PostgreSQL, citext converts to text unasked, so it has all functions of text. Beside a value of the type text it
is compared as text; beside a quoted literal or a parameter without a declared type, as citext.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable
from functools import cached_property

from msgspec.structs import replace

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.values.kernels import folded, lower, upper
from phantomdb.query.functions import registry
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Overload, resolve
from phantomdb.query.types import Cast, Context, DataType
from phantomdb.query.types.registry import register
from phantomdb.query.values import INT, TEXT, Type, array
from phantomdb.query.values.casts import caster


@register
class Citext(DataType):
    name, oid, array_oid = "citext", 14000, 14001
    category, extension = "S", "citext"
    is_canonical = False

    @property
    def key_version(self) -> str:  # type: ignore[override]
        own = f"1, Unicode {unicodedata.unidata_version}"  # a later version gives more letters a lower case
        return f"{own}, {self._text.data_type.key_version}" if self._text.has_key else own

    @cached_property
    def _text(self) -> Type:
        """The type in which the lower case is ordered."""
        return replace(TEXT, collation=self.type.collation)

    def parse(self, text: str) -> str:
        return text

    def key(self, value: str) -> bytes:
        return self._text.data_type.key(folded(value)) if self._text.has_key else folded(value).encode()

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.ASSIGNMENT, caster(source, TEXT), is_immutable=source.is_text)

    def cast_to(self, target: Type) -> Cast | None:
        if target.is_text:
            return Cast(Context.IMPLICIT, unchanged)
        return Cast(Context.EXPLICIT, caster(TEXT, target, True), is_immutable=False)


CITEXT = Citext.declare()


def _of_text(name: str, *types: Type) -> Overload:
    return resolve(name, types).overload


def _define(name: str, like: Overload, python: Callable[..., object] | None = None, second: Type = CITEXT) -> None:
    """Adds `name` for citext, with the arguments and the result of the function `like` of text."""
    registry.register(
        replace(
            like,
            name=name,
            arguments=(CITEXT, second, *like.arguments[2:]),
            python=python or like.python,
            duckdb=None if python else like.duckdb,
            summary=f"{name} that ignores case",
            extension=Citext.extension,
            operation=Operation.OTHER,
            negator="",
        )
    )


def _with_flag(function: Callable[..., object], place: int) -> Callable[..., object]:
    """A function of regular expressions that ignores case, unless the flags at `place` ask for it by "c"."""
    return lambda *arguments: function(*arguments[:place], "i" + "".join(arguments[place:]))


def _in_lower_case(test: Callable[..., bool]) -> Callable[..., bool]:
    return lambda *texts: test(*map(folded, texts))


def _replace(text: str, old: str, new: str) -> str:
    return re.sub(re.escape(old), lambda _: new, text, flags=re.IGNORECASE) if old else text


def _replace_by_template(text: str, old: str, new: str) -> str:
    """The extension calls regexp_replace(), so a backslash in `new` has its meaning there, and '' is everywhere."""
    if old and "\\" not in new:
        return _replace(text, old, new)
    replaced: str = _of_text("regexp_replace", TEXT, TEXT, TEXT, TEXT).python(text, re.escape(old), new, "gi")
    return replaced


def _split_part(text: str, separator: str, number: int) -> str:
    part: str = _of_text("split_part", TEXT, TEXT, INT).python(_replace(text, separator, separator), separator, number)
    return part


def _translate(text: str, old: str, new: str) -> str:
    translate: Callable[[str, str, str], str] = _of_text("translate", TEXT, TEXT, TEXT).python
    return translate(translate(text, lower(old), new), upper(old), new)


def _strpos(text: str, part: str) -> int:
    return folded(text).find(folded(part)) + 1


for _blind, _names in {
    "ilike": ("like", "ilike"),
    "not ilike": ("not like", "not ilike"),
    "~~*": ("~~", "~~*"),
    "!~~*": ("!~~", "!~~*"),
    "~*": ("~", "~*"),
    "!~*": ("!~", "!~*"),
}.items():
    for _name in _names:
        for _second in (CITEXT, TEXT):
            _define(_name, _of_text(_blind, TEXT, TEXT), second=_second)

for _name, _blind in {"like": "ilike", "not like": "not ilike", "~": "~*", "!~": "!~*"}.items():
    for _word in ("any", "all"):
        _define(f"{_name} {_word}", _of_text(f"{_blind} {_word}", TEXT, array(TEXT)), second=array(TEXT))

for _name in ("similar to", "not similar to"):
    _like = _of_text(_name, TEXT, TEXT)
    _define(_name, _like, _in_lower_case(_like.python), TEXT)

for _name, _place in {
    "regexp_match": 2,
    "regexp_matches": 2,
    "regexp_split_to_array": 2,
    "regexp_split_to_table": 2,
    "regexp_replace": 3,
}.items():
    _like = _of_text(_name, *[TEXT] * (_place + 1))
    _define(_name, _like, _with_flag(_like.python, _place))

_define("strpos", _of_text("strpos", TEXT, TEXT), _strpos)
_define("replace", _of_text("replace", TEXT, TEXT, TEXT), _replace_by_template)
_define("split_part", _of_text("split_part", TEXT, TEXT, INT), _split_part)
_define("translate", _of_text("translate", TEXT, TEXT, TEXT), _translate)
