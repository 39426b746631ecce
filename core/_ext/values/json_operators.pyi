"""The usual cases of the operators of jsonb that conditions apply to each row. `general` gets all other cases."""

from collections.abc import Callable

def text_of(general: Callable[[object], str | None], value: object) -> str | None:
    """The result of ->> for a string or a whole number."""

def contains(general: Callable[[object, object], bool], document: object, part: object) -> bool:
    """The result of @> for an object of strings, whole numbers and booleans."""
