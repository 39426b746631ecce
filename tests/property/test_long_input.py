"""Every registered type, cast, function and operator of documents gets long and malformed input.

    errors         each has a stable code
    growth         a call takes at most LIMIT_S; at these lengths a linear one takes hundredths of that, a quadratic one
                   many times as much
    cancellation   a call that may take longer ends once it is cancelled

All times are the processor's, so a busy machine changes nothing.
"""

from __future__ import annotations

import gc
import inspect
import re
import signal
import struct
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice, product
from typing import Any

import pytest
from msgspec.structs import replace

from phantomdb.core.errors import PhantomError
from phantomdb.frontends.document.expressions import base as operators
from phantomdb.frontends.document.expressions.compiler import compile_expression
from phantomdb.query import context
from phantomdb.query.basic_types.containers import Array, Record
from phantomdb.query.catalog.extensions import EXTENSIONS
from phantomdb.query.errors import QueryError
from phantomdb.query.functions import registry as functions
from phantomdb.query.functions.registry import Derived, FunctionKind, Like, Overload, Resolved
from phantomdb.query.support import watchdog
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.support.long_calls import enforcing
from phantomdb.query.types import registry as types
from phantomdb.query.values import JSON, NUMERIC, TEXT, Kind, Type, array, casts, coercion
from tests.support.sql.database import sql_database
from tests.support.type_samples import SAMPLES, SETUP

pytestmark = pytest.mark.slow

LENGTH = 30_000  # of a text
ITEMS = 10_000  # of a list
LIMIT_S = 3.0
PATIENCE_S = 0.02  # before a call that may be long is cancelled
# What waits, acts on the session in which the test runs, or takes only rows of system tables.
NOT_CALLED = ("pg_sleep", "pg_terminate_backend", "pg_cancel_backend", "_pg_truetyp")
# With an array or a tree pattern, these compare each part of one argument with each of the other, as in PostgreSQL.
PRODUCTS = re.compile(r" (any|all)\(|\b(lquery|ltxtquery)\b")

NUMBERS = [str(number) for number in range(ITEMS)]
WORDS = [f"w{number}" for number in NUMBERS]
TEXTS = [
    *(unit * LENGTH + "!" for unit in ("a", " ", "(")),
    "1" * LENGTH,
    "%" + "9" * LENGTH + "s",
    '"' + '\\"' * (LENGTH // 2),
    " ".join(WORDS[: ITEMS // 2]),
    "a" + "\u0301" * LENGTH + "\u0316" * LENGTH,
]
# A type's long and extreme values are those of these texts that it reads.
VALUES = [
    *("32767", "-32768", "2147483647", "-2147483648", "9223372036854775807", "-9223372036854775808"),
    *("1e308", "NaN", "-infinity", "9" * 131_072, "1e-16383", "1." + "0" * 16_000 + "1", "1e" + "9" * 30),
    *("0001-01-01 00:00", "9999-12-31 23:59:59.999999", "178000000 years", "-2147483648 days"),
    "10" * LENGTH,
    *(separator.join(WORDS) for separator in (" ", ".", " | ", " <-> ")),
    " ".join(f"w{number}:{number + 1}" for number in range(ITEMS)),
    ",".join(f"{word}=>1" for word in WORDS),
    "{" + ",".join(NUMBERS) + "}",
    "{" + "1" * LENGTH + "}",
    "[" + ",".join(NUMBERS) + "]",
    "[" + ",".join(f'{{"a":{number}}}' for number in NUMBERS) + "]",
    "{" + ",".join(f'"{{\\"a\\":{number}}}"' for number in NUMBERS) + "}",
    "{" + ",".join(f'"{word}":1' for word in WORDS) + "}",
    "{" + ",".join(f"[{number}0,{number}5)" for number in NUMBERS[: ITEMS // 3]) + "}",
    *(first * ITEMS + "1" + last * ITEMS for first, last in ("[]", "()", "{}", "! ")),
    "*.a." * 1000 + "b",
    "$" + ".a" * ITEMS,
    "$[*] ? (@ == $[*])",
]
FIELDS = [*TEXTS, "1" * LENGTH + "!", 2**63 - 1, -(2**31), 1e308, WORDS, [{"k": word, "v": 1} for word in WORDS[:2000]]]
UNITS = ("0", "1", " ", "a", "\\", '"', "'", "(", ",", "1.", "1:", "a ", "/*")


class Hang(BaseException):
    """A call has gone on after its cancellation."""


def stretched(sample: str) -> Iterator[str]:
    """Texts in which one part of a valid one is long, each also with a wrong end."""
    for at, character in enumerate(sample):
        if not at or not (character.isalnum() and sample[at - 1].isalnum()):
            text = sample[:at] + character * LENGTH + sample[at:]
            yield from (text, text + "\1?")


class Sweep:
    """Makes the calls, inside a statement. `faults` has the first one of each type or function."""

    def __init__(self, samples: dict[Type, list[str]]) -> None:
        self.faults: dict[str, str] = {}
        self.called: set[str] = set()
        self._samples, self._cancellation = samples, Cancellation()
        self._values: dict[Type, tuple[list[object], list[object]]] = {}

    def on_timer(self, *_: object) -> None:
        if self._cancellation.is_cancelled:
            raise Hang
        self._cancellation.cancel()

    def call(self, name: str, function: Callable[..., object], *arguments: object, is_long: bool = False) -> Any:
        """The result, or None after an error."""
        self._cancellation, result, fault = Cancellation(), None, ""
        try:
            with context.use(replace(context.current(), cancellation=self._cancellation)):
                signal.setitimer(signal.ITIMER_VIRTUAL, PATIENCE_S if is_long else LIMIT_S, LIMIT_S)
                try:
                    with enforcing(self._cancellation):
                        result = function(*arguments)
                finally:
                    signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        except PhantomError as error:
            fault = "an internal error" if getattr(error, "sqlstate", "") == "XX000" else ""
        except RecursionError:  # each statement reports it as StatementTooComplex
            pass
        except (Exception, Hang) as error:
            fault = f"{error!r:.100}"
        if fault or (self._cancellation.is_cancelled and not is_long):
            self.faults.setdefault(name, f"{fault or 'too slow'} for {', '.join(f'{one!a:.30}' for one in arguments)}")
        return result

    def values(self, type_: Type) -> tuple[list[object], list[object]]:
        """(one usual value if any is known, the long and extreme ones)"""
        if type_ not in self._values:
            is_any_text = self._read(type_, TEXTS[2]) is not None and type_.kind in (Kind.TEXT, Kind.BYTES)
            is_any_text = is_any_text and self._read(type_, "'") is not None
            usual = (
                self._read(type_, text) for text in ("2", "{2}", "[2]", "1", *reversed(self._samples.get(type_, ())))
            )
            odd = (self._read(type_, text) for text in (TEXTS if is_any_text else VALUES))
            self._values[type_] = [one for one in usual if one is not None][:1], [one for one in odd if one is not None]
        return self._values[type_]

    def _read(self, type_: Type, text: str) -> object:
        return self.call(f"{type_} from text", casts.cast, text, TEXT, type_, True)

    def try_type(self, type_: Type) -> None:
        texts = [unit * (LENGTH // len(unit)) + end for unit in UNITS for end in ("", "\1?")]
        for text in (*texts, *stretched(max(self._samples[type_], key=len, default="a{1}"))):
            self._read(type_, text)
        for byte in b"\0\1\x7f\xff":
            self.call(f"{type_} from binary", _receive, type_, bytes([byte]) * LENGTH)
        targets = [one for one in self._samples if coercion.can_cast(type_, one, coercion.Context.EXPLICIT)]
        for value in self.values(type_)[1]:
            self.call(f"{type_} to binary", type_.data_type.send, value, "utf-8")
            if type_.has_key:
                self.call(f"{type_} as a key", type_.data_type.key, value)
            for target in [TEXT] if type_.kind is Kind.TEXT and len(targets) > 20 else targets:
                if target == TEXT or not target.is_text:
                    self.call(f"{type_} to {target}", casts.cast, value, type_, target, True)

    def try_function(self, resolved: Resolved) -> None:
        """Each odd value stands in each place, and in all places of its type. Long values of two types meet, too."""
        overload, wanted = resolved.overload, resolved.arguments
        name = f"{overload.name}({', '.join(map(str, wanted))})"
        if not all(self.values(type_)[0] for type_ in wanted):
            return
        self.called.add(overload.name)
        usual = [self.values(type_)[0][0] for type_ in wanted]
        places = [(at,) for at in range(len(wanted))]
        places += [tuple(at for at, other in enumerate(wanted) if other == type_) for type_ in wanted]
        rows = [
            [value if at in chosen else other for at, other in enumerate(usual)]
            for chosen in dict.fromkeys(places)
            for value in self.values(wanted[chosen[0]])[1]
        ]
        if len(set(wanted)) > 1 and overload.name != "array_to_string":  # whose result would be their product
            rows.append([max(self.values(type_)[1], key=_size, default=None) for type_ in wanted])
            rows[-1] = [one if _size(one) else other for one, other in zip(rows[-1], usual, strict=True)]
        is_long = overload.is_long or PRODUCTS.search(name) is not None
        for row in rows:
            self.call(name, lambda *row: _compute(overload, row), *row, is_long=is_long)
            if name in self.faults:
                break

    def try_operator(self, name: str, keys: Sequence[str]) -> None:
        """Calls an operator of document expressions, with arguments by these names, or else by position."""
        for fields in [keys] if keys else ["a", "ab", "abc"]:
            argument = {key: f"${key}" for key in keys} or [f"${key}" for key in fields]
            evaluate = self.call(name, compile_expression, {name: argument})
            for value, usual in product(FIELDS if evaluate else (), (2, "a", [2])):
                for chosen in dict.fromkeys([*zip(fields), tuple(fields)]):
                    if name not in self.faults and (usual == 2 or len(chosen) < len(fields)):
                        self.call(
                            name,
                            evaluate,
                            {key: value if key in chosen else usual for key in fields},
                            is_long=name.startswith("$regex"),
                        )


def _size(value: object) -> int:
    return len(value) if isinstance(value, str | bytes | list | dict) else 0


def _receive(type_: Type, data: bytes) -> None:
    with suppress(ValueError, IndexError, struct.error):  # the protocol gives these their code
        type_.data_type.receive(data, "utf-8")


def _compute(overload: Overload, row: Sequence[object]) -> None:
    if overload.kind is FunctionKind.AGGREGATE:
        state = overload.python()
        state.add(*row)
        state.add(*row)
        state.result()
    elif overload.kind is FunctionKind.TABLE:
        deque(islice(overload.python(*row), ITEMS), 0)  # the executor checks between rows
    else:
        overload.python(*row)


def resolutions(overload: Overload, known: Sequence[Type]) -> Iterator[Resolved]:
    """The overload for a few choices of types, where it has a choice."""
    rows = [type_ for type_ in known if isinstance(type_.data_type, Record)]
    is_generic = any(isinstance(pattern, Like) for pattern in overload.arguments)
    for element in (TEXT, JSON, NUMERIC) if is_generic else (TEXT,):
        of_like = {Like.ARRAY: [array(element)]}
        choices = [
            [one]
            if isinstance(one, Type)
            else known
            if isinstance(one, Derived)
            else of_like.get(one, [element, array(element), *rows])
            for one in overload.arguments
        ]
        for chosen in product(*choices):
            with suppress(QueryError):
                if (fit := functions._fit(overload, chosen, [False] * len(chosen))) is not None:
                    yield fit[1]
                    break


@pytest.mark.heavy
def test_long_and_malformed_input_gets_an_answer_or_a_coded_error_in_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watchdog, "INTERVAL_S", 0.005)
    monkeypatch.setattr(watchdog, "OVERRUN_S", 0.002)
    extensions = "".join(f'CREATE EXTENSION IF NOT EXISTS "{name}";' for name in EXTENSIONS)
    # SQL cannot name the internal ones, and a window function gets no values.
    overloads = [
        one
        for one in functions.all_overloads()
        if one.kind is not FunctionKind.WINDOW and not one.is_internal and not one.name.startswith(NOT_CALLED)
    ]
    with sql_database(extensions + SETUP) as sql:
        # Arrays and rows need their elements; the samples have some.
        declared = [one.declare() for one in types.all_types() if not issubclass(one, Array | Record)]
        samples: dict[Type, list[str]] = {type_: [] for type_ in declared}
        for name, texts in SAMPLES.items():
            samples[sql.execute(f"SELECT NULL::{name}").types[0]] = [
                text for one in texts for text in ([one] if isinstance(one, str) else one)
            ]
        sweep = Sweep(samples)

        def run(_rows: object) -> None:
            for type_ in samples:
                sweep.try_type(type_)
            for overload in overloads:
                for resolved in resolutions(overload, list(samples)):
                    sweep.try_function(resolved)
            for name, operator in operators.OPERATORS.items():
                declaration = inspect.getclosurevars(operator.compile).nonlocals
                required = declaration.get("required", ())
                for keys in (required, *((*required, key) for key in declaration.get("optional", ()))):
                    sweep.try_operator(name, keys)

        before = signal.signal(signal.SIGVTALRM, sweep.on_timer)
        gc.collect()
        gc.freeze()  # collecting what earlier tests have left would count for some call
        try:
            sql.session.run_statement(run)
        finally:
            signal.signal(signal.SIGVTALRM, before)
    assert not sweep.faults, "\n".join(f"{name}: {fault}" for name, fault in sweep.faults.items())
    assert sweep.called == {overload.name for overload in overloads}
