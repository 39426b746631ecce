"""Auto-parameterization as a server's loop does it, for all protocols."""

from collections.abc import Callable, Iterable
from typing import Any, final

@final
class Shape:
    """The `constants` of a text that has run. Those at the ascending places `free` have become the parameters of its
    statement. `serves` is a further test of another text's constants."""

    free: tuple[int, ...]
    def __init__(
        self, constants: Iterable[object], free: tuple[int, ...], serves: Callable[[list[Any]], bool] | None
    ) -> None: ...
    def values_of(self, constants: list[Any]) -> list[Any] | None:
        """The parameters for another text of this shape. None: its fixed constants differ, or the class of any."""
