"""Projections of find(), and the trees for $project, $addFields and $unset.

    compile_projection({"name": 1, "tags": {"$slice": 2}}).apply(document, position)

A projection either includes fields or excludes them; only _id may differ. Expressions give computed fields. A tree
applies to each object in an array as to a single object."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from msgspec import Struct, field

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import BadValue, of_some_depth
from phantomdb.frontends.document.expressions.base import Evaluate, Variables, fail, is_true, need_room, size_of
from phantomdb.frontends.document.expressions.compiler import compile_evaluate, now
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.scores import is_meta
from phantomdb.frontends.document.values import MISSING, Document

Specification = Mapping[str, Any] | Sequence[str]
KEEP, DROP = "keep", "drop"


class Node(Struct):
    """What to do with a field: KEEP, DROP, a computed value, or a node for each of its members."""

    members: dict[str, Node] = field(default_factory=dict)
    action: str | None = None
    evaluate: Evaluate | None = None
    is_computing: bool = False  # it or a member computes a value

    def add(self, path: str, leaf: Node) -> None:
        """Location31249, 31250: the path and another one exclude each other."""
        steps = path.split(".")
        node = self
        for index, step in enumerate(steps):
            if not step:
                raise fail(40353 if index else 40352, f"FieldPath must not end with or contain an empty name: '{path}'")
            if node.is_leaf():
                raise fail(31249, f"Path collision at {path} remaining portion {'.'.join(steps[index:])}")
            node.is_computing |= leaf.evaluate is not None
            if index + 1 == len(steps):
                if step in node.members:
                    raise fail(31250, f"Path collision at {path}")
                node.members[step] = leaf
            else:
                node = node.members.setdefault(step, Node())

    def is_leaf(self) -> bool:
        return self.action is not None or self.evaluate is not None


def include(value: object, node: Node, document: Document, variables: Variables) -> Any:
    """The fields that the tree keeps or computes."""
    if isinstance(value, dict):
        kept: Document = {}
        for name, item in value.items():
            member = node.members.get(name)
            if member is None or member.evaluate is not None:
                continue
            if member.action == KEEP:
                kept[name] = item
            elif member.action is None:
                inner = include(item, member, document, variables)
                if inner is not MISSING:
                    kept[name] = inner
        if node.is_computing:
            _compute(kept, node, value, document, variables)
        return kept
    if isinstance(value, list):
        return [inner for item in value if (inner := include(item, node, document, variables)) is not MISSING]
    return include({}, node, document, variables) if node.is_computing else MISSING


def _computed(evaluate: Evaluate, document: Document, variables: Variables) -> object:
    """The value of a new field. It is limited, since a document may double with each stage that copies $$ROOT."""
    value = evaluate(document, variables)
    if isinstance(value, dict):
        need_room("a new field", size_of(value))
    return value


def _compute(kept: Document, node: Node, value: Document, document: Document, variables: Variables) -> None:
    for name, member in node.members.items():
        if member.evaluate is not None:
            computed = _computed(member.evaluate, document, variables)
            if computed is not MISSING:
                kept[name] = computed
        elif member.is_computing and name not in value:
            kept[name] = include({}, member, document, variables)


def exclude(value: object, node: Node) -> Any:
    """All fields except those that the tree drops."""
    if isinstance(value, dict):
        kept = {}
        for name, item in value.items():
            member = node.members.get(name)
            if member is None:
                kept[name] = item
            elif member.action != DROP:
                kept[name] = exclude(item, member)
        return kept
    if isinstance(value, list):
        return [exclude(item, node) for item in value]
    return value


def exclude_with_scores(source: Document, tree: Node, document: Document) -> Document:
    """exclude() for a whole projection, which may add the document's score."""
    kept: Document = exclude(source, tree)
    return add_fields(kept, tree, document, {"ROOT": document}) if tree.is_computing else kept


def add_fields(value: object, node: Node, document: Document, variables: Variables) -> Any:
    """All fields, and those that the tree computes."""
    if isinstance(value, list):
        return [add_fields(item, node, document, variables) for item in value]
    changed = dict(value) if isinstance(value, dict) else {}
    for name, member in node.members.items():
        if not member.is_computing:
            continue
        computed = (
            _computed(member.evaluate, document, variables)
            if member.evaluate is not None
            else add_fields(changed.get(name), member, document, variables)
        )
        if computed is MISSING:
            changed.pop(name, None)
        else:
            changed[name] = computed
    return changed


# -------------------------------------------------------------------- compiling


def is_switch(value: object) -> bool:
    return isinstance(value, int) or values.is_number(value)


class Reader:
    """Gathers paths of a projection into trees."""

    def __init__(self, names: Iterable[str], is_find: bool, variables: Variables | None = None) -> None:
        self.variables = variables  # where $elemMatch finds the limit of its call
        self.names, self.is_find = tuple(names), is_find
        self.kept: list[str] = []
        self.dropped: list[str] = []
        self.computed: list[tuple[str, Evaluate]] = []
        self.arrays: list[tuple[str, Callable[[object], object]]] = []  # $slice, $elemMatch of find
        self.positional: str | None = None
        self.id: bool | None = None  # None: not given
        self.has_match = False
        self.score_count = 0  # of the computed fields, those that are a $meta: an exclusion may have them, too

    def read(self, specification: Mapping[str, object], prefix: str = "") -> None:
        for name, value in specification.items():
            if not isinstance(name, str):
                raise TypeError(f"a name in a projection must be str, not {type(name).__name__}")
            path = prefix + name
            if path == "_id" and is_switch(value):
                self.id = is_true(value)
            elif self.is_find and name.endswith(".$") and is_switch(value):
                self.add_positional(path)
            elif name.startswith("$"):
                raise fail(
                    16410,
                    f"FieldPath field names may not start with '$'. Consider using $getField or $setField ({path!r})",
                )
            elif is_switch(value):
                (self.kept if is_true(value) else self.dropped).append(path)
            elif isinstance(value, Mapping) and not next(iter(value), "").startswith("$"):
                if not value:
                    raise fail(
                        51270, f"An empty sub-projection is not a valid value. Found empty object at path {path!r}"
                    )
                self.read(value, path + ".")
            elif self.is_find and isinstance(value, Mapping) and self.add_array(path, value):
                pass
            else:
                self.computed.append((path, compile_evaluate(value, self.names)))
                self.score_count += is_meta(value)

    def add_positional(self, path: str) -> None:
        if self.positional is not None:
            raise fail(31276, "Cannot specify more than one positional projection per query.")
        self.positional = path[:-2]
        self.kept.append(self.positional)

    def add_array(self, path: str, value: Mapping[str, object]) -> bool:
        (operator, argument), *more = value.items()
        if operator == "$elemMatch":
            if "." in path:
                raise fail(31275, "Cannot use $elemMatch projection on a nested field.")
            if not isinstance(argument, Mapping):
                raise fail(31274, f"elemMatch: Invalid argument, object required, but got {values.type_name(argument)}")
            test = compile_filter({"item": {"$elemMatch": argument}}, self.variables)
            self.arrays.append((path, lambda items: _first_match(items, test)))
            self.has_match = True
            return True
        if operator == "$slice" and not more:
            if isinstance(argument, list | tuple) and argument and whole(argument[0]) is None:
                return False  # an expression, whose first argument is an array
            skip, limit = _slice_bounds(argument)
            self.arrays.append((path, lambda items: _sliced(items, skip, limit)))
            return True
        return False


def _first_match(items: object, test: Filter) -> object:
    if not isinstance(items, list):
        return MISSING
    position = test.position({"item": items})
    return MISSING if position is None else [items[position]]


def _slice_bounds(argument: object) -> tuple[int | None, int]:
    if isinstance(argument, list | tuple):
        if len(argument) != 2:
            raise fail(
                28667, f"Invalid $slice syntax. The given syntax did not match the find() syntax: {argument!r:.60}"
            )
        skip, limit = whole(argument[0]), whole(argument[1])
        if limit is None:
            raise fail(28724, "First argument to $slice must be an array, but is of type: int")
        if limit <= 0:
            raise fail(28729, f"$slice limit must be positive, found {limit}")
        return skip, limit
    count = whole(argument)
    if count is None:
        raise fail(28667, f"Invalid $slice syntax. $slice takes a number or an array, found {argument!r:.60}")
    return None, count


def _sliced(items: object, skip: int | None, limit: int) -> object:
    if not isinstance(items, list):
        return items
    if skip is None:
        return items[:limit] if limit >= 0 else items[limit:]
    start = max(len(items) + skip, 0) if skip < 0 else skip
    return items[start : start + limit]


def trees(reader: Reader) -> tuple[Node, bool]:
    """The tree of a projection, and whether it includes. Location31253, 31254: it does both."""
    computes = len(reader.computed) > (reader.score_count if reader.is_find or reader.dropped else 0)
    if reader.dropped and computes and not reader.kept:
        raise fail(31252, f"Cannot use an expression in an exclusion projection: {reader.computed[0][0]}")
    is_inclusive = bool(reader.kept or computes)
    if is_inclusive and reader.dropped:
        raise fail(31254, f"Cannot do exclusion on field {reader.dropped[0]} in inclusion projection")
    if not is_inclusive and not reader.dropped:
        is_inclusive = reader.has_match or (reader.id is True and not reader.arrays)
    tree = Node()
    if is_inclusive:
        if reader.id is not False and "_id" not in dict(reader.computed):
            tree.add("_id", Node(action=KEEP))
        for path in reader.kept:
            tree.add(path, Node(action=KEEP))
        for path, _ in reader.arrays:
            if not any(path == kept for kept in reader.kept):
                tree.add(path, Node(action=KEEP))
    else:
        if reader.id is False:
            tree.add("_id", Node(action=DROP))
        for path in reader.dropped:
            tree.add(path, Node(action=DROP))
    for path, evaluate in reader.computed:
        tree.add(path, Node(evaluate=evaluate, is_computing=True))
    return tree, is_inclusive


class Projection(Struct, frozen=True):
    """A checked projection of find()."""

    tree: Node
    is_inclusive: bool
    arrays: tuple[tuple[str, Callable[[object], object]], ...]
    positional: str | None  # the path before `.$`
    variables: Variables

    @property
    def needs_position(self) -> bool:
        return self.positional is not None

    @property
    def only_selects(self) -> bool:
        """Whether it keeps or drops whole values, and so needs no limit of time."""
        return not (self.tree.is_computing or self.arrays or self.positional is not None)

    def apply(self, document: Document, position: int | None = None) -> Document:
        """Projects a document. `position`, from Filter.position, is that of the element that the positional projection
        keeps."""
        source = document
        if self.positional is not None:
            source = _replace(source, self.positional.split("."), lambda items: _chosen(items, position))
        for path, change in self.arrays:
            source = _replace(source, path.split("."), change)
        if self.is_inclusive:
            return dict(include(source, self.tree, document, {**self.variables, "ROOT": document}))
        return exclude_with_scores(source, self.tree, document)


def _chosen(items: object, position: int | None) -> Any:
    if not isinstance(items, list):
        return items
    if position is None or not 0 <= position < len(items):
        raise fail(
            51246,
            "Executor error during find command: positional operator '.$' couldn't find a matching "
            "element in the array",
        )
    return [items[position]]


def _replace(value: object, steps: list[str], change: Callable[[object], object]) -> Any:
    """A copy with the value at the steps changed; MISSING removes it."""
    if isinstance(value, list):
        return [_replace(item, steps, change) if isinstance(item, dict) else item for item in value]
    if not isinstance(value, dict) or steps[0] not in value:
        return value
    old = value[steps[0]]
    new = change(old) if len(steps) == 1 else _replace(old, steps[1:], change)
    if new is MISSING:
        return {name: item for name, item in value.items() if name != steps[0]}
    return {**value, steps[0]: new}


@of_some_depth
def compile_projection(
    specification: Specification | None, variables: Mapping[str, object] | None = None
) -> Projection | None:
    """Compiles a projection; a list of names includes these fields. None if the whole document is kept."""
    if not specification:
        return None
    if not isinstance(specification, (dict, Mapping)):
        if isinstance(specification, str) or not all(isinstance(name, str) for name in specification):
            raise TypeError("projection must be a list of field names or an instance of dict")
        specification = dict.fromkeys(specification, 1)
    constants: Variables = {"NOW": now(), **(variables or {})}
    reader = Reader(constants, True, constants)
    reader.read(specification)
    if reader.positional is not None and reader.dropped:
        raise fail(31395, "positional projection cannot be used with exclusion")
    tree, is_inclusive = trees(reader)
    return Projection(tree, is_inclusive, tuple(reader.arrays), reader.positional, constants)


def compile_project(specification: object, names: Iterable[str]) -> tuple[Node, bool]:
    """The tree of the stage $project."""
    if not isinstance(specification, Mapping):
        raise fail(15969, "$project specification must be an object")
    if not specification:
        raise fail(51272, "Invalid $project :: caused by :: projection specification must have at least one field")
    reader = Reader(names, False)
    reader.read(specification)
    return trees(reader)


def compile_add_fields(specification: object, names: Iterable[str], stage: str) -> Node:
    if not isinstance(specification, Mapping):
        raise fail(40272, f"{stage} specification stage must be an object, got {values.type_name(specification)}")
    if not specification:
        raise fail(40177, f"{stage}: specification must have at least one field")
    tree = Node()
    _read_added(specification, "", tuple(names), tree)
    return tree


def _read_added(specification: Mapping[str, object], prefix: str, names: tuple[str, ...], tree: Node) -> None:
    for name, value in specification.items():
        if name.startswith("$"):
            raise fail(16410, f"FieldPath field names may not start with '$' ({name!r})")
        if isinstance(value, Mapping) and value and not next(iter(value)).startswith("$"):
            _read_added(value, prefix + name + ".", names, tree)
        else:
            tree.add(prefix + name, Node(evaluate=compile_evaluate(value, names), is_computing=True))


def compile_unset(specification: object) -> Node:
    paths = [specification] if isinstance(specification, str) else specification
    if not isinstance(paths, list | tuple) or not paths or not all(isinstance(path, str) for path in paths):
        raise fail(31002, "$unset specification must be a string or an array of strings")
    tree = Node()
    for path in paths:
        if path.startswith("$"):
            raise BadValue(f"$unset: FieldPath field names may not start with '$' ({path!r})")
        tree.add(path, Node(action=DROP))
    return tree
