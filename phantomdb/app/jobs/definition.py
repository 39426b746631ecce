"""What `@app.job` was given, and the serialization of a job's arguments: JSON, by their annotations."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property
from typing import Annotated, NewType, NotRequired, TypeVar, cast

import typing_extensions
from pydantic import ConfigDict, PydanticUserError, TypeAdapter, ValidationError
from pydantic.fields import FieldInfo

from phantomdb.app.jobs.queue import ENQUEUE, Queue
from phantomdb.app.jobs.schedule import Schedule
from phantomdb.core.errors import InvalidArgument
from phantomdb.embedded.context import Context
from phantomdb.query.consumers.batches import RunsSql
from phantomdb.query.errors import InvalidDefinition
from phantomdb.query.python_functions.unset import UNSET
from phantomdb.query.python_functions.validation import hints_of

R = TypeVar("R")
TICK = "tick"  # the parameter that gets the moment for which cron has enqueued a job
_CONFIG = ConfigDict(extra="forbid", ser_json_bytes="base64", val_json_bytes="base64", ser_json_inf_nan="strings")
_NAMED = inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY


@dataclass(frozen=True, kw_only=True)
class Job(Queue):
    """Raises InvalidArgument or InvalidDefinition for what cannot be honoured."""

    function: Callable[..., object]
    concurrency: int
    schedule: Schedule | None

    def __post_init__(self) -> None:
        super().__post_init__()
        if type(self.concurrency) is not int or self.concurrency < 1:
            raise InvalidArgument(f"concurrency must be 1 or more, not {self.concurrency!r}")
        if inspect.isgeneratorfunction(self.function) or inspect.isasyncgenfunction(self.function):
            raise InvalidDefinition(f"{self.name} must be a plain or an async function, not a generator")
        _ = self._adapter

    @property
    def is_async(self) -> bool:
        return inspect.iscoroutinefunction(self.function)

    @property
    def takes_tick(self) -> bool:
        return TICK in inspect.signature(self.function).parameters

    @cached_property
    def _adapter(self) -> TypeAdapter[dict[str, object]]:
        """Validates the parameters behind the first, as the keys of a TypedDict."""
        parameters = list(inspect.signature(self.function).parameters.values())
        hints = hints_of(self.function, self.name)
        if not parameters or parameters[0].kind > _NAMED[0] or hints.get(parameters[0].name) is Context:
            raise InvalidDefinition(
                f"{self.name} must take a database first, as in `def {self.name}(db, booking: int)`: a job runs outside"
                " of transactions, and begins its own with db.run()"
            )
        keys: dict[str, object] = {}
        for one in parameters[1:]:
            if one.kind not in _NAMED or one.name == "delay":
                raise InvalidDefinition(f"{self.name}: enqueue() cannot pass `{one}`; it takes names, other than delay")
            if self.schedule is not None and one.default is one.empty and one.name != TICK:
                raise InvalidDefinition(f"{self.name}: cron passes only `{TICK}`, so `{one.name}` needs a default")
            hint = hints.get(one.name, object)
            if isinstance(one.default, FieldInfo):
                keys[one.name] = Annotated[hint, one.default]
            else:
                keys[one.name] = hint if one.default is one.empty else NotRequired[hint]
        arguments = cast("Callable[..., type]", typing_extensions.TypedDict)(self.name, keys)
        try:  # behind a NewType, a TypedDict takes the configuration
            return TypeAdapter(cast("Callable[..., type]", NewType)("Arguments", arguments), config=_CONFIG)
        except PydanticUserError as error:
            raise InvalidDefinition(f"{self.name}: arguments are stored as JSON. {error.message}") from None

    def enqueue(self, target: RunsSql[R], arguments: Mapping[str, object], delay: timedelta | None = None) -> R:
        """Raises InvalidArgument, also for a value that the job would get changed: that would show only much later."""
        if not isinstance(delay, timedelta | None):
            raise InvalidArgument(f"delay must be a timedelta, not {delay!r}")
        try:
            valid = self._adapter.validate_python({name: one for name, one in arguments.items() if one is not UNSET})
            for exclude_unset in True, False:  # a field that was left out stays so, unless its default would be another
                dumped = self._adapter.dump_json(
                    valid, by_alias=True, exclude_unset=exclude_unset, round_trip=True, warnings=False
                )
                if (read := self.arguments_of(text := dumped.decode())) == valid:
                    break
        except ValidationError as error:
            problems = [f"{'.'.join(map(str, one['loc']))}: {one['msg']}" for one in error.errors()]
            raise InvalidArgument(f"{self.name} cannot be enqueued: {'; '.join(problems[:5])}") from None
        except ValueError as error:  # of the serializer
            raise InvalidArgument(f"{self.name} cannot be enqueued: {error}") from None
        if changed := [name for name, value in valid.items() if read[name] != value]:
            raise InvalidArgument(
                f"{self.name} cannot be enqueued: JSON would change `{changed[0]}`; annotate its exact type, such as a"
                " model, or pass an id"
            )
        return target.sql(ENQUEUE, (self.name, text, delay.total_seconds() if delay else 0.0))

    def arguments_of(self, text: str) -> dict[str, object]:
        """Raises pydantic's ValidationError, as after a release that has changed the parameters."""
        return self._adapter.validator.validate_json(text)  # type: ignore[no-any-return]
