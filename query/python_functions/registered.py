"""The Python functions of one database: what a registration says, and the set of them that a statement sees."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from msgspec import Struct

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.names import MAX_NAME_BYTES
from phantomdb.query.catalog.objects import Function, FunctionParameter, StoredExpression
from phantomdb.query.catalog.rights import rights_of
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.python_declarations import TYPES, Declaration
from phantomdb.query.functions.registry import FunctionKind, Volatility
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, type_of_value
from phantomdb.query.python_functions import annotations as hints
from phantomdb.query.python_functions.annotations import Parameter, Parameters
from phantomdb.query.python_functions.versions import version_of
from phantomdb.query.roles import AnyRole, Role, role_named
from phantomdb.query.values import ANY, Kind, Type
from phantomdb.query.values.parameters import bound_value, own_value

_NOT_IN_BATCHES = (Kind.DECIMAL, Kind.INTERVAL, Kind.UUID, Kind.JSON, Kind.ANY)


class PythonFunction(Struct, frozen=True):
    """A function that the program has registered. `target`: the function, or the class of an aggregate. `roles`: those
    that may call it, besides the admin. `version`: only of an immutable function. `is_null_for_no_rows`: of an
    aggregate, as in sqlite3. `is_field`: GraphQL offers it, too."""

    declaration: Declaration
    target: Callable[..., object]
    parameters: Parameters
    roles: frozenset[str] = frozenset()
    version: str = ""
    is_null_for_no_rows: bool = False
    is_field: bool = True

    @property
    def signature(self) -> str:
        types = [str(parameter.hint.type) for parameter in self.parameters.named]
        rest = [] if self.parameters.rest is None else [f"{self.parameters.rest.type}, ..."]
        return f"{self.declaration.name}({', '.join(types + rest)})"

    def allows(self, role: AnyRole, catalog: object) -> bool:
        """Whether `role`, or a role that it is a member of, may call the function."""
        if role is Role.ADMIN:
            return True
        return isinstance(catalog, Catalog) and not self.roles.isdisjoint(rights_of(catalog, role).names)


def default_of(parameter: Parameter) -> plan.Literal | None:
    """The default of a parameter as a constant of a plan; None: there is none that SQL can hold."""
    value = own_value(parameter.default)
    try:
        return plan.Literal(parameter.hint.type if value is None else type_of_value(value), bound_value(value))
    except FeatureNotSupported:
        return None


def _sql_parameters(function: PythonFunction) -> tuple[FunctionParameter, ...]:
    """They end before the first one whose default is no value of SQL; Python fills in the rest."""
    parameters: list[FunctionParameter] = []
    for parameter in function.parameters.named:
        default = None
        if not parameter.is_required:
            if (value := default_of(parameter)) is None:
                break
            default = StoredExpression(repr(parameter.default), Builder().cast(value, parameter.hint.type))
        parameters.append(FunctionParameter(parameter.name, parameter.hint.type, default))
    return tuple(parameters)


class PythonFunctions:
    """Never changes: a registration makes a new set with a greater `generation`, so a statement sees the same functions
    to its end. A name has several functions only where they take different numbers of arguments."""

    __slots__ = ("_named", "generation")

    def __init__(self, named: Mapping[str, tuple[PythonFunction, ...]] | None = None, generation: int = 0) -> None:
        self._named, self.generation = named or {}, generation

    def __iter__(self) -> Iterator[PythonFunction]:
        return (function for functions in self._named.values() for function in functions)

    def named(self, name: str) -> tuple[PythonFunction, ...]:
        return self._named.get(name, ())

    def find(self, name: str, count: int) -> PythonFunction | None:
        """The function for a call with `count` arguments; one with *arguments comes last."""
        fitting = [function for function in self.named(name) if function.parameters.accept(count)]
        return min(fitting, key=lambda function: function.parameters.rest is not None, default=None)

    def replacing(self, name: str, functions: Iterable[PythonFunction]) -> PythonFunctions:
        """The set in which `name` has these functions; the same set if that is no change."""
        functions = tuple(functions)
        if functions == self.named(name):
            return self
        return PythonFunctions({**self._named, name: functions}, self.generation + 1)

    def as_fields(self, catalog: Catalog, schema: int, role: AnyRole) -> Iterator[Function]:
        """Yields those that are meant as fields and that the role may call, except for aggregates, in the form of SQL's
        functions in `schema`. Their ids are negative, since the catalog lacks them, and their `text` is the name by
        which a plan calls them."""
        for number, function in enumerate(self, 1):
            declaration = function.declaration
            if (
                not function.is_field
                or declaration.kind is FunctionKind.AGGREGATE
                or not function.allows(role, catalog)
            ):
                continue
            has_columns = [name for name, _ in declaration.columns] != [declaration.name]
            parameters = _sql_parameters(function)
            yield Function(
                -number,
                schema,
                declaration.name,
                parameters,
                declaration.result,
                declaration.call_name,
                columns=declaration.columns if has_columns else (),
                is_set=declaration.kind is FunctionKind.TABLE,
                volatility=declaration.volatility.value,
                language="python",
                modes="i" * len(parameters) + "t" * len(declaration.columns) * has_columns,
            )


def sql_name(name: str) -> str:
    """The name as SQL reads it without quotes. May raise InvalidArgument."""
    untyped: object = name  # programs need not be typed
    if not isinstance(untyped, str) or not name.isidentifier() or len(name.encode()) > MAX_NAME_BYTES:
        raise InvalidArgument(f"the name of a function is an identifier of up to {MAX_NAME_BYTES} bytes, not {name!r}")
    return "".join(letter.lower() if letter.isascii() else letter for letter in name)


def described_function(
    name: str,
    function: Callable[..., object],
    parameters: Sequence[object] | None = None,
    returns: object = None,
    volatility: str = "volatile",
    batches: bool = False,
    roles: Iterable[AnyRole] = (),
    version: str | None = None,
    validates_json: bool = False,
) -> PythonFunction:
    """A scalar or table function, from the arguments of Database.create_function(). `validates_json`: also where no
    annotation has asked for pydantic, as in `dict[str, int]`. May raise InvalidArgument or InvalidDefinition."""
    name = sql_name(name)
    _require_plain(function)
    if isinstance(function, type) and hasattr(function, "step"):
        raise InvalidArgument("a class with step() and finalize() is an aggregate: use create_aggregate()")
    if volatility not in tuple(Volatility):
        raise InvalidArgument(f'volatility is "volatile", "stable" or "immutable", not {volatility!r}')
    is_immutable = volatility == Volatility.IMMUTABLE
    if version is not None and not is_immutable:
        raise InvalidArgument('version goes with volatility="immutable": it is for indexes')
    taken = hints.parameters_of(function, parameters)
    returned = hints.returned_by(function) if returns is None else returns
    columns = hints.columns_of(returned, name)
    if columns is None and inspect.isgeneratorfunction(function):
        columns = {name: hints.hint_of(returned).type}
    if columns is not None and not columns:
        raise InvalidArgument("a table function needs at least one column")
    kind = FunctionKind.SCALAR if columns is None else FunctionKind.TABLE
    results = columns or {name: hints.hint_of(returned).type}
    batches = _takes_batches(taken, batches)
    if batches and kind is FunctionKind.TABLE:
        raise InvalidArgument("a table function takes single values; it may yield Arrow batches")
    if batches:
        _require_arrow_type(results[name])
    declaration = Declaration(name, kind, Volatility(volatility), _spelled(results), batches)

    def needs_validation(annotation: object) -> bool:
        return hints.says_more(annotation) or (validates_json and _is_typed_json(annotation))

    result = returned if columns is None else hints.row_of(returned)
    if not (needs_validation(result) if columns is None else hints.says_more(result, is_row=True)):
        result = None
    target, code = function, [function]
    if batches:
        _require_types_only(taken, returned, "a function over batches")
    elif result is not None or taken.has_field or any(map(needs_validation, taken.annotations)):
        from phantomdb.query.python_functions.validated import Validated, with_field

        taken = taken._replace(named=tuple([with_field(one) if one.has_field else one for one in taken.named]))
        target = validated = Validated(function, declaration, taken, result, needs_validation)
        code += [one for validator in validated.validators for one in validator.code]
    digest = (version_of(*code) if version is None else f"version {version}") if is_immutable else ""
    return PythonFunction(declaration, target, taken, _role_names(roles), digest)


def _is_typed_json(annotation: object) -> bool:
    """Whether a dict or a TypedDict is part of the annotation."""
    classes = [typing.get_origin(part) or part for part in hints.parts_of(annotation)]
    return any(class_ is dict or hints.is_typed_dict(class_) for class_ in classes)


def _require_types_only(parameters: Parameters, returned: object, kind: str) -> None:
    if parameters.has_field or any(map(hints.says_more, (*parameters.annotations, returned))):
        raise InvalidArgument(f"{kind} is not validated, so its annotations must be plain types, without constraints")


def described_aggregate(
    name: str,
    aggregate: type[Any],
    parameters: Sequence[object] | None = None,
    returns: object = None,
    batches: bool = False,
    roles: Iterable[AnyRole] = (),
) -> PythonFunction:
    """An aggregate, from the arguments of Database.create_aggregate(). May raise InvalidArgument."""
    name = sql_name(name)
    if not all(callable(getattr(aggregate, method, None)) for method in ("step", "finalize")) or not callable(
        aggregate
    ):
        raise InvalidArgument(f"an aggregate is a class with the methods step() and finalize(), not {aggregate!r}")
    _require_plain(aggregate.step)
    taken = hints.parameters_of(aggregate.step, parameters, is_method=True)
    returned = hints.returned_by(aggregate.finalize) if returns is None else returns
    _require_types_only(taken, returned, "an aggregate")
    result = hints.hint_of(returned).type
    results, batches = _spelled({name: result}), _takes_batches(taken, batches)
    declaration = Declaration(name, FunctionKind.AGGREGATE, Volatility.STABLE, results, batches)
    return PythonFunction(declaration, aggregate, taken, _role_names(roles))


def _require_plain(function: object) -> None:
    if not callable(function):
        raise InvalidArgument(f"a function is expected, not {function!r}")
    if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise InvalidArgument("SQL cannot await an async function")


def _takes_batches(parameters: Parameters, is_said: bool) -> bool:
    """Whether the annotations or the caller say so. Raises InvalidArgument if the parameters do not allow it."""
    taken = parameters.hints(len(parameters.named) + 1)
    if not is_said and not any(hint.is_batch for hint in taken):
        return False
    if not taken:
        raise InvalidArgument("a function over batches needs a parameter")
    if not is_said and not all(hint.is_batch for hint in taken):
        raise InvalidArgument("a function over batches gets an array for each parameter, so all must be annotated so")
    for hint in taken:
        _require_arrow_type(hint.type)
    return True


def _require_arrow_type(type_: Type) -> None:
    if type_ == ANY:
        raise InvalidArgument(
            "a function over batches needs types: annotate it with classes such as pyarrow.DoubleArray, or give "
            "parameters= and returns="
        )
    if (type_.element or type_).kind in _NOT_IN_BATCHES:
        raise InvalidArgument(f"a function over batches cannot take or return {type_}; use text or double precision")


def _spelled(results: Mapping[str, Type]) -> tuple[tuple[str, str], ...]:
    assert all(str(type_) in TYPES for type_ in results.values())
    return tuple([(name, str(type_)) for name, type_ in results.items()])


def _role_names(roles: Iterable[AnyRole]) -> frozenset[str]:
    return frozenset(str(role_named(role)) for role in ([roles] if isinstance(roles, str) else roles))
