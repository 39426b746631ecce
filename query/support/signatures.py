"""Derived signatures: a method of the API has one definition, from which its other forms take theirs.

The definition is the method that runs in the database's process. It alone has the public annotations, the defaults and
the docstring. Type checkers follow a ParamSpec to it, and help() follows `__wrapped__`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Concatenate, ParamSpec, TypeAlias, TypeVar, cast

P = ParamSpec("P")
T = TypeVar("T")
Unbound: TypeAlias = Callable[Concatenate[Any, P], T]  # a method of any class


def like(definition: Unbound[P, object]) -> Callable[[Callable[..., T]], Unbound[P, T]]:
    """Decorates another form of a method. That form keeps its return type, and its docstring adds what differs. It
    takes `*arguments, **named`, or the definition's parameters without their defaults."""

    def derive(form: Callable[..., T]) -> Unbound[P, T]:
        form.__name__, vars(form)["__wrapped__"] = definition.__name__, definition
        form.__doc__ = "\n\n        ".join(filter(None, (definition.__doc__, form.__doc__)))
        take_defaults(form, definition)
        return cast("Unbound[P, T]", form)

    return derive


def take_defaults(function: Callable[..., object], definition: Callable[..., object]) -> None:
    """Gives the parameters of `function` the defaults of their namesakes in `definition`. Python then binds the
    arguments of a call as the definition would, at no further cost."""
    positional, _ = _parameters(definition)
    defaults = dict(zip(reversed(positional), reversed(definition.__defaults__ or ()), strict=False))
    defaults |= definition.__kwdefaults__ or {}
    positional, keywords = _parameters(function)
    function.__defaults__ = tuple(defaults[name] for name in positional if name in defaults)
    function.__kwdefaults__ = {name: defaults[name] for name in keywords if name in defaults}


def _parameters(function: Callable[..., object]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """The names of the positional and of the keyword-only parameters. The module inspect is slow to import."""
    code = function.__code__
    count = code.co_argcount
    return code.co_varnames[:count], code.co_varnames[count : count + code.co_kwonlyargcount]
