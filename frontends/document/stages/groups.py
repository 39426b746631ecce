"""Stages that gather documents into groups: $group, $bucket, $bucketAuto, $sortByCount."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain

from phantomdb.frontends.document.errors import CommandNotSupported
from phantomdb.frontends.document.expressions.accumulator_states import First, State, held_bytes
from phantomdb.frontends.document.expressions.base import Variables, fail
from phantomdb.frontends.document.expressions.compiler import compile_evaluate
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.stages.accumulators import Accumulator, compile_accumulator
from phantomdb.frontends.document.stages.base import Context, Stage, evaluated, stage
from phantomdb.frontends.document.values import MISSING, Document, OrderKey, order_key
from phantomdb.plugin import KeyCounts, KeyedSpool, Sorter, Tally, size_of, spooled

GROUP_BYTES = 400  # estimate for a group, and for each of its accumulators
FREE_BYTES = 1 << 20  # that the groups may take however little the account has left
EXPECTED_VALUES = 64  # at most, for which a new group claims room ahead


class Gatherer:
    """The accumulators of the fields of a group. Their states cannot spill, so a Tally counts what they keep."""

    def __init__(self, fields: Mapping[str, object], context: Context) -> None:
        self.context = context
        self.accumulators: list[tuple[str, Accumulator]] = []
        for name, specification in fields.items():
            if "." in name:
                raise fail(40235, f"The field name '{name}' cannot contain '.'")
            if name.startswith("$"):
                raise fail(40236, f"The field name '{name}' cannot be an operator name")
            self.accumulators.append((name, compile_accumulator(specification, context.variables, context.variables)))
        self._evaluates = [(at, one.evaluate, one.most_values) for at, (_, one) in enumerate(self.accumulators)]
        self._fresh = self.start()
        self.keeps_values = any(most for _, _, most in self._evaluates)
        self.picking = [(at, min(most, EXPECTED_VALUES)) for at, _, most in self._evaluates if most > 1]

    def start(self) -> list[State]:
        return [accumulator.start() for _, accumulator in self.accumulators]

    def add(self, states: list[State], document: Document, tally: Tally, scope: Variables | None = None) -> None:
        """`scope`: the document's, if the caller has it."""
        scope = scope or self.context.scope(document)
        for position, evaluate, keeps in self._evaluates:
            state = states[position]
            if type(state) is not First or not state.is_set:  # it may fail for later documents
                state.add(tally.counted(evaluate(document, scope)) if keeps else evaluate(document, scope))

    def values(self, document: Document, is_first: bool) -> list[object]:
        """What add() would add to each state."""
        scope = self.context.scope(document)
        return [
            accumulator.evaluate(document, scope) if is_first or not isinstance(state, First) else None
            for (_, accumulator), state in zip(self.accumulators, self._fresh, strict=True)
        ]

    def result(self, group: object, states: list[State]) -> Document:
        document = {"_id": group}
        for (name, _), state in zip(self.accumulators, states, strict=True):
            document[name] = state.result()
        return document


def _held_by(groups: Mapping[OrderKey, tuple[object, list[State]]]) -> int:
    return sum([held_bytes(states) for _, states in groups.values()])


def _with_null(key: object) -> object:
    """A key with several fields leaves missing ones out. One with a single field has null instead, as in MongoDB."""
    if not isinstance(key, Mapping) or len(key) != 1 or str(next(iter(key))).startswith("$"):
        return key
    return {name: {"$ifNull": [item, None]} for name, item in key.items()}


@stage("$group")
def group_stage(argument: object, context: Context) -> Stage:
    if not isinstance(argument, Mapping):
        raise fail(15947, "a group's fields must be specified in an object")
    if "_id" not in argument:
        raise fail(15955, "a group specification must include an _id")
    group_by = compile_evaluate(_with_null(argument["_id"]), context.variables)
    gatherer = Gatherer({name: item for name, item in argument.items() if name != "_id"}, context)

    least_bytes, workspace = GROUP_BYTES * (1 + len(gatherer.accumulators)), context.workspace
    pack, unpack = context.packing

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        """Computes the groups that fit into memory. The documents of all others wait in files, and their groups are
        then computed one at a time."""
        groups: dict[OrderKey, tuple[object, list[State]]] = {}
        later: KeyedSpool[OrderKey, tuple[object, bytes]] | None = None
        states: list[State] = []
        size, claim = 0, workspace.claim("groups")
        tally = Tally("groups", lambda: max(0, _held_by(groups) - size) if groups else held_bytes(states))
        for document in documents:
            if (value := group_by(document, scope := context.scope(document))) is MISSING:
                value = None
            key = order_key(value)
            if (group := groups.get(key)) is not None:
                gatherer.add(group[1], document, tally, scope)
            elif later is not None:
                later.append(key, (value, pack(document)))
            else:
                gatherer.add(states := gatherer.start(), document, tally, scope)
                groups[key] = (value, states)
                size += least_bytes + size_of(value) + (size_of(document) if gatherer.keeps_values else 0)
                for position, count in gatherer.picking:
                    size += count * size_of(states[position].result())
                if size > max(FREE_BYTES, claim.memory_bytes) and size > claim.grow(size):
                    later = KeyedSpool("groups", workspace.claim("groups", takes_memory=False))
        for key in list(groups):
            yield gatherer.result(*groups.pop(key))
        claim.release()
        for _, rows in later.items() if later is not None else ():
            first, states = next(rows), gatherer.start()
            for _, packed in chain([first], rows):
                gatherer.add(states, unpack(packed), tally)
            yield gatherer.result(first[0], states)

    def run_in_turn(documents: Iterable[Document]) -> Iterator[Document]:
        """Puts the values of all groups aside, and then computes one group at a time."""
        values: KeyedSpool[OrderKey, list[object]] = KeyedSpool("groups")
        keys: KeyCounts[OrderKey] = KeyCounts("groups")
        for document in documents:
            key = order_key(value := evaluated(group_by, document, context))
            is_first = not keys.add(key)
            values.append(key, [value if is_first else None, *gatherer.values(document, is_first)])
        counted = Tally("groups", lambda: held_bytes(states)).counted
        for _, rows in values.items():
            first, states = next(rows), gatherer.start()
            for _, *added in chain([first], rows):
                for state, item in zip(states, added, strict=True):
                    state.add(counted(item))
            yield gatherer.result(first[0], states)

    return run_in_turn if any(accumulator.gathers for _, accumulator in gatherer.accumulators) else run


@stage("$sortByCount")
def sort_by_count_stage(argument: object, context: Context) -> Stage:
    if not (isinstance(argument, str) and argument.startswith("$")) and not (
        isinstance(argument, Mapping) and next(iter(argument), "").startswith("$")
    ):
        raise fail(40149, "the sortByCount field must be specified as an expression or a path with '$' in front")
    group = group_stage({"_id": argument, "count": {"$sum": 1}}, context)

    return lambda documents: context.sort(group(documents), lambda document: -document["count"])


def _output(argument: Mapping[str, object]) -> Mapping[str, object]:
    output = argument.get("output", {"count": {"$sum": 1}})
    if not isinstance(output, Mapping):
        raise fail(40196, "The 'output' field must be an object")
    return output


@stage("$bucket")
def bucket_stage(argument: object, context: Context) -> Stage:
    """A bucket includes its lower bound, but not its upper one."""
    if not isinstance(argument, Mapping):
        raise fail(40201, "Argument to $bucket stage must be an object")
    for key in argument:
        if key not in ("groupBy", "boundaries", "default", "output"):
            raise fail(40197, f"Unrecognized option to $bucket: {key}.")
    if "groupBy" not in argument or "boundaries" not in argument:
        raise fail(40198, "$bucket requires 'groupBy' and 'boundaries' to be specified.")
    listed = argument["boundaries"]
    if not isinstance(listed, list | tuple) or len(listed) < 2:
        raise fail(40192, "The $bucket 'boundaries' field must be an array of at least 2 values")
    boundaries = [evaluated(compile_evaluate(item, context.variables), {}, context) for item in listed]
    keys = [order_key(item) for item in boundaries]
    if any(a >= b for a, b in zip(keys, keys[1:], strict=False)):
        raise fail(40194, "The 'boundaries' option to $bucket must be sorted, but elements are not in ascending order")
    if any(key[0] != keys[0][0] for key in keys):
        raise fail(40193, "All values in the 'boundaries' option to $bucket must have the same type")
    default = (
        evaluated(compile_evaluate(argument["default"], context.variables), {}, context)
        if "default" in argument
        else MISSING
    )
    if default is not MISSING and keys[0] <= order_key(default) < keys[-1]:
        raise fail(
            40199,
            "The $bucket 'default' field must be less than the lowest boundary or greater than or equal "
            "to the highest boundary.",
        )
    group_by = compile_evaluate(argument["groupBy"], context.variables)
    gatherer = Gatherer(_output(argument), context)

    def bucket_of(document: Document) -> object:
        index = bisect_right(keys, order_key(evaluated(group_by, document, context))) - 1
        if 0 <= index < len(keys) - 1:
            return boundaries[index]
        if default is MISSING:
            raise fail(40066, "$switch could not find a matching branch for an input, and no default was specified.")
        return default

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        groups: dict[OrderKey, tuple[object, list[State]]] = {}
        tally = Tally("groups", lambda: _held_by(groups))
        for document in documents:
            bucket = bucket_of(document)
            key = order_key(bucket)
            if key not in groups:
                groups[key] = (bucket, gatherer.start())
            gatherer.add(groups[key][1], document, tally)
        for key in sorted(groups):
            yield gatherer.result(*groups[key])

    return run


@stage("$bucketAuto")
def bucket_auto_stage(argument: object, context: Context) -> Stage:
    """Buckets with about equal numbers of documents; equal values stay together."""
    if not isinstance(argument, Mapping):
        raise fail(40240, "The argument to $bucketAuto must be an object")
    for key in argument:
        if key not in ("groupBy", "buckets", "output", "granularity"):
            raise fail(40245, f"Unrecognized option to $bucketAuto: {key}.")
    if "granularity" in argument:
        raise CommandNotSupported("$bucketAuto: granularity is not supported")
    if "groupBy" not in argument or "buckets" not in argument:
        raise fail(40246, "$bucketAuto requires 'groupBy' and 'buckets' to be specified.")
    count = whole(argument["buckets"])
    if count is None or count < 1:
        raise fail(
            40243,
            "The $bucketAuto 'buckets' field must be a whole number greater than 0, but found: "
            f"{argument['buckets']!r:.40}",
        )
    group_by = compile_evaluate(argument["groupBy"], context.variables)
    gatherer = Gatherer(_output(argument), context)

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        sorter: Sorter[tuple[OrderKey, object, Document]] = Sorter([(False, False)], "sort")
        for document in documents:
            key = order_key(value := evaluated(group_by, document, context))
            sorter.add([key], (key, value, document))
        held = spooled(sorter, "pipeline")
        start, number, size = 0, 0, max(math.floor(len(held) / count + 0.5), 1)
        tally = Tally("groups", lambda: held_bytes(states))
        while start < len(held):
            end = min(start + size, len(held)) if number + 1 < count else len(held)
            while end < len(held) and held[end][0] == held[end - 1][0]:
                end += 1
            states = gatherer.start()
            for position in range(start, end):
                gatherer.add(states, held[position][2], tally)
            yield gatherer.result({"min": held[start][1], "max": held[min(end, len(held) - 1)][1]}, states)
            start, number = end, number + 1

    return run
