"""The sentinel of a partial update: an input that the client has left out, which is not the same as null."""

from __future__ import annotations

from enum import Enum
from typing import Final, Literal


class Omitted:
    """The value of UNSET. A member of an Enum stands for its value as a parameter, and SQL refuses this class."""

    def __repr__(self) -> str:
        return "omitted"


class Unset(Enum):
    """The type of UNSET. After `title: str | None | Unset = UNSET`, an argument or a field of an input is UNSET if the
    request leaves it out, and None if the request sends null. Test it with `is`."""

    UNSET = Omitted()

    def __bool__(self) -> Literal[False]:
        return False

    def __repr__(self) -> str:
        return "UNSET"

    @classmethod
    def __get_pydantic_core_schema__(cls, _source: object, _handler: object) -> object:
        from pydantic_core import core_schema

        return core_schema.is_instance_schema(cls)


UNSET: Final = Unset.UNSET
