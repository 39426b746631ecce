"""Pipelines that need few documents of many.

    [{"$sort": {"city": 1, "day": 1}}, {"$group": {"_id": "$city", "first": {"$first": "$day"}}}]
    [{"$sample": {"size": 3}}]

For the first document of each group, an index leads from group to group, however many documents each has. For a random
sample, the search starts at keys whose distance is known (planning/counts.py). The stages then run over these
documents."""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.document.filters.compiler import TRUE, Filter
from phantomdb.frontends.document.indexes.access import Sort
from phantomdb.frontends.document.indexes.ties import is_in_place
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.storage.documents import Documents, Match, PlainDocuments
from phantomdb.plugin import AccessPath, counted

if TYPE_CHECKING:
    from phantomdb.frontends.document.stages.base import Pipeline
    from phantomdb.frontends.document.values import Document

SEEN_ENTRIES = 200  # of an index, read to estimate the size of groups
LEAST_ALIKE = 8  # documents in a group, from which jumping is cheaper than reading on
EXACT = 1 << 53  # beyond, numbers in an index may be rounded
SAMPLED_FRACTION = 0.05  # of all documents; a larger sample reads them all
MOST_TRIES = 20  # for each document


class FirstOfGroups(Struct):
    """The first document of each group, as $sort and $group need it."""

    path: str
    sort: Sort
    is_last: bool  # the last of each group, instead

    def access_path(self, documents: Documents, filter_: Filter) -> AccessPath | None:
        """Returns the access path of an index in the order of the groups. None if there is no such index, or if the
        groups are too small."""
        if not isinstance(documents, PlainDocuments) or documents.table.layout.expiry is not None:
            return None
        access = documents.access_path(filter_, self.sort, 1)
        if (
            access.parts
            or not access.is_sorted
            or access.index is None
            or access.planned is None
            or (len(access.ranges) != 1)
        ):
            return None
        count = len(access.planned.equal)
        if documents.table.index_keys(access.index.index)[count][0] != self.path or (
            filter_.tree != TRUE and (len(filter_.conjuncts) != count or filter_.choices)
        ):
            return None
        keys = access.index.first_values(documents.core, access.ranges[0], access.is_reverse, count + 1, SEEN_ENTRIES)
        if len(keys) < LEAST_ALIKE * sum(1 for _ in itertools.groupby(keys)):
            return None
        return replace(access, is_reverse=access.is_reverse != self.is_last)

    def read(self, documents: Documents, filter_: Filter, access: AccessPath) -> Iterator[Match] | None:
        """Reads the first match of each group. None if one key in the index stands for several values, or if the
        index has another order within a group."""
        assert isinstance(documents, PlainDocuments) and access.index is not None and access.planned is not None
        count, matches = len(access.planned.equal), list[Match]()
        documents.first_batch = 1
        for values, entries in access.index.skip_scan(documents.core, access.ranges[0], access.is_reverse, count + 1):
            if not _is_exact(values[-1]):
                return None
            for match in itertools.islice(documents.read(replace(access, ranges=[entries]), filter_), 1):
                if access.ties is not None and not is_in_place(access.ties, match.document):
                    return None
                matches.append(match)
        return iter(matches)

    def stage(self, documents: Documents, access: AccessPath) -> Document:
        assert access.index is not None
        return {
            "stage": "DISTINCT_SCAN",
            "indexName": documents.table.index_name(access.index.index),
            "keyPattern": dict(documents.table.index_keys(access.index.index)),
            "direction": "backward" if access.is_reverse else "forward",
        }


def _is_exact(value: object) -> bool:
    """Whether no other value has the same key. Objects may differ in the order of their fields, numbers in digits."""
    if isinstance(value, dict | list | float | Decimal):
        return False
    return not isinstance(value, int) or -EXACT < value < EXACT


class RandomSample(Struct):
    """A random sample, as $sample needs it."""

    size: int

    def access_path(self, documents: Documents, filter_: Filter) -> AccessPath | None:
        """Returns the access path to sample from. None if reading all documents is faster for a sample of this size."""
        if (
            filter_.tree != TRUE
            or documents.hides_rows
            or self.size > counted(documents.engine, documents.table.table).row_count * SAMPLED_FRACTION
        ):
            return None
        return AccessPath(ranges=[documents.table.layout.range()])

    def read(self, documents: Documents, filter_: Filter, access: AccessPath) -> Iterator[Match] | None:
        """Reads documents at random positions. None if most of the counted documents are gone."""
        sampled, matches = counted(documents.engine, documents.table.table), dict[bytes, Match]()
        bounds = [*sampled.keys, access.ranges[0][1]]
        documents.first_batch = sampled.distance
        for _ in range(self.size * MOST_TRIES):
            if len(matches) == self.size:
                break
            index = random.randrange(len(sampled.keys))
            part = replace(access, ranges=[(bounds[index], bounds[index + 1])])
            for match in itertools.islice(documents.read(part, filter_), random.randrange(sampled.distance), None):
                matches[match.row_key] = match
                break
        return iter(matches.values()) if len(matches) == self.size else None

    def stage(self, documents: Documents, access: AccessPath) -> Document:
        return {"stage": "RANDOM_CURSOR"}


def few_of(pipeline: Pipeline) -> FirstOfGroups | RandomSample | None:
    """The few documents that the stages after the first $match need; None: all, as far as is known."""
    first: Mapping[str, object] = pipeline[0] if pipeline else {}
    if "$sample" in first and isinstance(sample := first["$sample"], Mapping):
        size = whole(sample.get("size"))
        return None if not size or size < 0 else RandomSample(size)
    sort = first.get("$sort")
    group = (pipeline[1] if sort is not None and len(pipeline) > 1 else first).get("$group")
    if (
        group is None
        or not isinstance(group, (dict, Mapping))
        or not isinstance(path := group.get("_id"), str)
        or (path[:1] != "$" or path[1:2] in ("$", "") or path == "$_id")
    ):
        return None
    path, taken = (
        path[1:],
        [
            next(iter(value), "") if isinstance(value, Mapping) and len(value) == 1 else ""
            for name, value in group.items()
            if name != "_id"
        ],
    )
    if sort is None:
        return None if taken else FirstOfGroups(path, [(path, 1)], False)
    if (
        not isinstance(sort, Mapping)
        or next(iter(sort), None) != path
        or any(direction not in (1, -1) for direction in sort.values())
        or len(set(taken)) > 1
        or (taken and taken[0] not in ("$first", "$last"))
    ):
        return None
    return FirstOfGroups(path, list(sort.items()), "$last" in taken)
