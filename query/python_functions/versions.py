"""The default version of a function: a digest of its code. An index over the function stores the version, and so
notices when a program registers other code under the same name.

The digest covers the bytecode, the defaults, the constants in the closure and the globals, and the functions of the
same module that the code names. It cannot cover libraries, files or mutable objects.
"""

from __future__ import annotations

import hashlib
import inspect
import re
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal
from functools import partial
from types import CodeType, FunctionType, MethodType, ModuleType

DIGEST_BYTES = 8
_CONSTANTS = (type(None), bool, int, float, complex, Decimal, str, bytes)


def version_of(*code: object) -> str:
    """Returns a digest of functions and constants. It stays the same while they and the version of Python do."""
    text = "\n".join(_parts(code, set()))
    return hashlib.blake2b(text.encode(errors="backslashreplace"), digest_size=DIGEST_BYTES).hexdigest()


def _parts(value: object, seen: set[int]) -> Iterator[str]:
    """Yields the texts that go into the digest of a value. `seen`: the ids of the functions that are covered
    already."""
    if isinstance(value, _CONSTANTS):
        yield repr(value)
    elif isinstance(value, re.Pattern):
        yield repr((value.pattern, value.flags))
    elif isinstance(value, tuple):
        for item in value:
            yield from _parts(item, seen)
    elif isinstance(value, frozenset):
        yield from sorted(part for item in value for part in _parts(item, seen))
    elif isinstance(value, CodeType):
        yield from _parts((value.co_code, value.co_names, value.co_consts), seen)
    elif isinstance(value, FunctionType):
        yield from _of_function(value, seen)
    elif isinstance(value, partial):
        yield from _parts((value.func, value.args, tuple(value.keywords.items())), seen)
    elif isinstance(value, MethodType):
        yield from _parts(value.__func__, seen)
    elif isinstance(value, ModuleType):
        yield value.__name__
    elif callable(value):
        yield getattr(value, "__qualname__", type(value).__qualname__)
        inner = getattr(value, "__wrapped__", None) or inspect.getattr_static(type(value), "__call__", None)
        if isinstance(inner, FunctionType):
            yield from _of_function(inner, seen)


def _of_function(function: FunctionType, seen: set[int]) -> Iterator[str]:
    if id(function) in seen:
        return
    seen.add(id(function))
    defaults = function.__defaults__, tuple((function.__kwdefaults__ or {}).items())
    yield from _parts((function.__code__, defaults), seen)
    for cell in function.__closure__ or ():
        with suppress(ValueError):  # the cell is still empty
            yield from _parts(cell.cell_contents, seen)
    for name in _names_in(function.__code__):
        value = function.__globals__.get(name)
        if value is not None and (not callable(value) or getattr(value, "__module__", "") == function.__module__):
            yield from _parts(value, seen)


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)
