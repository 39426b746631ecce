"""text, and the types that have its values and operations: varchar, char, name and "char"."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property

from phantomdb.query.errors import InvalidParameterValue, NumericValueOutOfRange, StringTooLong
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import TYPMOD_HEADER, Kind, Primitive, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import MAX_TEXT_LENGTH, TEXT, VARCHAR

_OCTAL = pattern(r"\\[0-3][0-7][0-7]")


@register
class Text(Primitive):
    name, oid, array_oid = "text", 25, 1009
    category, is_preferred = "S", True
    plain = TEXT

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        if not modifiers:
            return cls.plain
        if not 1 <= modifiers[0] <= MAX_TEXT_LENGTH:
            raise InvalidParameterValue(f"length of a text type must be from 1 to {MAX_TEXT_LENGTH}")
        return Type(Kind.TEXT, length=modifiers[0], name=cls.name)

    @property
    def typmod(self) -> int:
        return -1 if self.type.length is None else self.type.length + TYPMOD_HEADER

    def parse(self, text: str) -> str:
        return text if self.type.length is None else self.fit(text, False)

    def fit(self, value: str, is_explicit: bool) -> str:
        length = self.type.length
        assert length is not None
        if len(value) <= length:
            return value.ljust(length) if self.type.is_padded else value
        if not is_explicit and value[length:].strip(" "):
            raise StringTooLong(f"value too long for type {self.type}")
        return value[:length]

    # ---------------------------------------------------------------- under a collation

    @property
    def has_key(self) -> bool:
        return self.type.collation is not None and bool(self.type.collation.locale)

    @property
    def is_canonical(self) -> bool:  # type: ignore[override]
        return self.type.collation is None or (self.type.collation.is_deterministic and not self.type.is_padded)

    @property
    def key_version(self) -> str:  # type: ignore[override]
        from phantomdb.query.values.collators import VERSION

        collation = self.type.collation
        assert collation is not None
        return f"1 ICU {VERSION} {collation.locale}" + " deterministic" * collation.is_deterministic

    @cached_property
    def key(self) -> Callable[[str], bytes]:
        from phantomdb.query.values.collators import TextKey

        collation = self.type.collation
        assert collation is not None
        return TextKey(collation.locale, collation.is_deterministic, self.type.is_padded)


@register
class Varchar(Text):
    name, sql_name, oid, array_oid = "varchar", "character varying", 1043, 1015
    is_preferred = False
    plain = VARCHAR

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        return cls.sql_name if typmod is None or typmod < TYPMOD_HEADER else f"{cls.sql_name}({typmod - TYPMOD_HEADER})"


@register
class Character(Varchar):
    """character(n), whose values are filled with blanks, which do not count in comparisons."""

    name, sql_name, oid, array_oid = "bpchar", "character", 1042, 1014
    plain = Type(Kind.TEXT, name="bpchar")

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        has_no_length = typmod is not None and typmod < TYPMOD_HEADER
        return cls.name if has_no_length else super().spell(typmod)  # `character` alone would mean a length of 1


class _Cut(Text):
    """A text of the system catalog. It has a fixed limit, at which a longer text is cut."""

    is_preferred = False
    is_cut_silently = True

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        return cls.plain

    @property
    def typmod(self) -> int:
        return -1

    def parse(self, text: str) -> str:
        return text[: self.type.length]


@register
class Name(_Cut):
    name, oid, array_oid = "name", 19, 1003
    size, first_subscript = 64, 0
    plain = Type(Kind.TEXT, length=63, name="name")

    def parse(self, text: str) -> str:
        return text[: self.plain.length]  # also a literal that is compared with a name, whose type has no length

    def narrow(self, value: str, source: Type) -> str:
        """The limit is one of bytes."""
        return self.parse(value).encode(errors="surrogatepass")[: self.plain.length].decode(errors="ignore")


@register
class OneByte(_Cut):
    name, sql_name, oid, array_oid = "char", '"char"', 18, 1002
    category, size = "Z", 1
    plain = Type(Kind.TEXT, length=1, name="char")

    def parse(self, text: str) -> str:
        """A backslash and three octal digits are a byte. One beyond ASCII is kept in that spelling."""
        if not _OCTAL.fullmatch(text):
            return text[:1]
        byte = int(text[1:], 8)
        return text if byte > 127 else chr(byte).strip("\0")

    def narrow(self, value: int | str, source: Type) -> str:
        if isinstance(value, str):
            if value[:1].isascii():
                return self.parse(value)
            value = value[0].encode(errors="surrogatepass")[0]
        elif not -128 <= value <= 127:
            raise NumericValueOutOfRange('"char" out of range')
        return self.parse(f"\\{value & 0xFF:03o}")

    def send(self, value: str, encoding: str) -> bytes:
        return bytes([int(value[1:], 8)]) if _OCTAL.fullmatch(value) else value.encode()[:1] or b"\0"

    def receive(self, data: bytes, encoding: str) -> str:
        return self.parse(data.rstrip(b"\0").decode("latin-1"))
