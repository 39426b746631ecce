"""A function for SQL behind the validation of its arguments and result.

The types of SQL settle most annotations, and such functions are called as they are. This wrapper is for the others:
constraints, validators, `Literal`, enums, models and dataclasses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, repeat
from typing import cast

from phantomdb.query.errors import DatatypeMismatch, InvalidParameterValue
from phantomdb.query.functions.python_declarations import Declaration
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.python_functions.annotations import MISSING, Parameter, Parameters, is_record
from phantomdb.query.python_functions.results import Unfit, is_table, require_finished
from phantomdb.query.python_functions.validation import Validator, field_of, require_valid_attributes
from phantomdb.query.values import Kind


class Validated:
    """`needs_validation` tells that of an annotation. `result`: the annotation of the result, or of a row of a table
    function; None: the result needs no validation."""

    def __init__(
        self,
        function: Callable[..., object],
        declaration: Declaration,
        parameters: Parameters,
        result: object,
        needs_validation: Callable[[object], bool],
    ) -> None:
        self._function, self._name = function, declaration.name
        self._columns = [name for name, _ in declaration.columns] if declaration.kind is FunctionKind.TABLE else None
        self._has_records = is_record(result) and not hasattr(result, "_fields")
        is_text = declaration.result.innermost.kind in (Kind.JSON, Kind.TEXT)
        self._as_json = is_text and self._columns is None

        def named(label: str, annotation: object) -> tuple[str, Validator | None]:
            where = f"{self._name}: {label}"
            return label, Validator(field_of(annotation), where) if needs_validation(annotation) else None

        self._named = [named(one.name or f"${n}", one.annotation) for n, one in enumerate(parameters.named, 1)]
        self._rest = named("arguments", parameters.rest_annotation)
        self._defaults = parameters.named
        self._result = None if result is None else Validator(field_of(result), f"{self._name}: return")

    @property
    def validators(self) -> list[Validator]:
        return [one for _, one in (*self._named, self._rest, ("", self._result)) if one is not None]

    def __call__(self, *values: object) -> object:
        """Raises InvalidParameterValue for an argument that does not fit, and DatatypeMismatch for such a result."""
        arguments = []
        for value, (label, validator) in zip(values, chain(self._named, repeat(self._rest)), strict=False):
            try:
                arguments.append(value if value is None or validator is None else validator.valid(value))
            except Unfit as unfit:
                raise InvalidParameterValue(f"the Python function {self._name} refuses {unfit.within(label)}") from None
        returned = self._function(*arguments, *(one.default for one in self._defaults[len(values) :]))
        if self._result is None or returned is None:
            return returned
        if self._columns is not None:
            return map(self._valid, self._rows(cast("Iterable[object]", returned), self._columns))
        require_finished(returned, self._name)
        return self._valid(returned)

    def _valid(self, value: object) -> object:
        assert self._result is not None
        try:
            if value is not None:
                require_valid_attributes(value := self._result.valid(value))
        except Unfit as unfit:
            raise DatatypeMismatch(
                f"the Python function {self._name} has returned what its annotation refuses: {unfit}"
            ) from None
        if value is None or not self._result.says_more:
            return value
        return self._result.dumped(value, as_json=self._as_json)

    def _rows(self, returned: Iterable[object], columns: list[str]) -> Iterator[object]:
        """Single rows, in the form that their annotation takes."""
        for item in [returned] if is_table(returned) else returned:
            rows = [item]
            if is_table(item):
                from phantomdb.query.loading.frames import reader_of

                rows = [row for batch in reader_of(item) for row in batch.to_pylist()]
            for row in rows:
                if self._has_records and isinstance(row, tuple | list) and len(row) == len(columns):
                    row = dict(zip(columns, row, strict=True))
                elif not self._has_records and is_table(item) and isinstance(row, Mapping):
                    row = next(iter(row.values())) if columns == [self._name] else tuple(map(row.get, columns))
                yield row


def with_field(parameter: Parameter) -> Parameter:
    """Moves the constraints of `size: int = Field(10, gt=0)` into the annotation."""
    field = field_of(parameter.annotation, parameter.default)
    default = MISSING if field.is_required() else field.get_default(call_default_factory=True)
    hint = parameter.hint._replace(takes_null=parameter.hint.takes_null or default is None)
    return Parameter(parameter.name, hint, default, field.rebuild_annotation(), has_field=True)
