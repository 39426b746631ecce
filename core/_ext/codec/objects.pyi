"""Python objects to scalar bytes and back."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

def register_values(
    interval_class: type[tuple[int, int, int]], json_null: object, infinite: Callable[[bool, bool, int], object]
) -> None:
    """Registers the class of intervals, a named tuple of months, days and microseconds; the object that stands for
    JSON's null, since None is NULL; and the constructor of infinite dates and timestamps
    (query/values/infinite.py)."""

def register_document_loader(loader: Callable[[], None]) -> None:
    """Registers a function that imports the module which calls register_document_classes."""

def register_document_classes(
    writers: Mapping[type, Callable[[Any], tuple[int, bytes | str]]],
    readers: Mapping[int, Callable[[Any], object]],
    error: type[TypeError],
) -> None:
    """Registers the classes of object ids and other values that occur only in documents. `writers`: for each class, a
    function from a value to its kind and payload; `readers`: for each kind, a function from payload to value. The
    payload is the text of a decimal, else the bytes of docs/formats.md. `error`: raised for values and names that a
    document cannot hold."""

def register_conversion(own: Callable[[object], object]) -> None:
    """`own` converts values of other packages to ours, and returns unknown ones unchanged."""

def unchanged(value: Any) -> Any:
    """The conversion between types that store a value alike."""

def classes_of(items: Iterable[object]) -> set[type]:
    """set(map(type, items)), many times faster for a long list of one class, such as a vector."""
