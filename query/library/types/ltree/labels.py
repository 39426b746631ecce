"""The syntax of labels, and the words by which patterns and searches match a label."""

from __future__ import annotations

from typing import NamedTuple

from phantomdb.query.errors import NameTooLong, SyntaxFailure
from phantomdb.query.support.encodings import decoded, encoded
from phantomdb.query.types import DataType

LABEL_CHARACTERS_MAX = 255
LEVELS_MAX = 65_535
WORD = r"\w++[%@*]*+"
_MODIFIERS = "%@*"
_BINARY_VERSION = b"\1"


class LtreeType(DataType):
    """What the three types share."""

    extension = "ltree"

    def send(self, value: str, encoding: str) -> bytes:
        return _BINARY_VERSION + encoded(value, encoding)

    def receive(self, data: bytes, encoding: str) -> str:
        if not data.startswith(_BINARY_VERSION):
            raise ValueError
        parsed: str = self.parse(decoded(data[1:], encoding))
        return parsed


def syntax_error(type_name: str, text: str, expected: str) -> SyntaxFailure:
    return SyntaxFailure(f'{type_name} syntax error in "{text[:100]}": expected {expected}')


def check_length(label: str) -> None:
    """Raises NameTooLong."""
    if len(label) > LABEL_CHARACTERS_MAX:
        raise NameTooLong(f"label string is too long: {len(label)} characters, of {LABEL_CHARACTERS_MAX} allowed")


def labels_of(path: str) -> list[str]:
    return path.split(".") if path else []


class Word(NamedTuple):
    """A label in a pattern. Its modifiers say: % it matches parts between underscores, @ in any case, * as a prefix."""

    text: str
    modifiers: str

    @classmethod
    def read(cls, written: str) -> Word:
        """Parses a text that matches WORD. Raises NameTooLong if the label is too long."""
        text = written.rstrip(_MODIFIERS)
        check_length(text)
        return cls(text, "".join([modifier for modifier in _MODIFIERS if modifier in written]))

    def __str__(self) -> str:
        return self.text + self.modifiers

    def matches(self, label: str) -> bool:
        if not self.modifiers:
            return label == self.text
        wanted, label = (self.text.lower(), label.lower()) if "@" in self.modifiers else (self.text, label)
        fits = str.startswith if "*" in self.modifiers else str.__eq__
        if "%" not in self.modifiers:
            return fits(label, wanted)
        parts = label.split("_")
        return all(any(fits(part, sought) for part in parts) for sought in wanted.split("_") if sought)
