"""A set of centres, and its keys.

    index | MARKS | name   ->  nothing; each writer reads the mark of the set that it uses
    index | SETS | name    ->  the set

The name is the number of rows at which the next set is due, and a hash of the set. So the newest set has the last name,
and writers that add a set at the same time write different keys.
"""

from __future__ import annotations

import math
import struct
from functools import cache
from hashlib import blake2b
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import astuple

from phantomdb.core.errors import CorruptionError
from phantomdb.query.library._ext.search import Centres, Codec

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryBatch

# The first value of a key. That of a list is LISTS and the name of its centre.
MARKS, SETS, POINTERS, LISTS = b"\1", b"\2", b"\3", b"\4"
NAME_BYTES = 11
_DUE_BYTES = 5
_HEAD = struct.Struct("<IIffff")

codec_for = cache(Codec)  # the cache of pieces tells codecs apart by identity


class Clusters(Struct, frozen=True):
    """Some centres, and what the sample that they come from says of them."""

    points: bytes  # the centres, one after the other
    count: int
    spread: float  # the mean squared distance of the sample from its centres
    reach: float = math.inf  # a row with a greater squared distance from all centres goes into the first list
    margin: float = 0.0  # nearly all neighbours of a query are in the lists with at most this gap: see Centres.gaps()


class CentreSet(Clusters, frozen=True, kw_only=True):
    name: bytes
    stretch: float  # of the squared Euclidean distance between neighbours, to stay below the squared one of the class

    @classmethod
    def made(cls, due: int, clusters: Clusters, stretch: float) -> CentreSet:
        digest = blake2b(clusters.points, digest_size=NAME_BYTES - _DUE_BYTES).digest()
        return cls(*astuple(clusters), name=due.to_bytes(_DUE_BYTES) + digest, stretch=stretch)

    @classmethod
    def read(cls, name: bytes, value: bytes | None) -> CentreSet:
        """The inverse of stored(). Raises CorruptionError."""
        if value is not None and len(value) > _HEAD.size and len(name) == NAME_BYTES:
            dimensions, count, margin, reach, spread, stretch = _HEAD.unpack_from(value)
            if len(value) == _HEAD.size + 4 * dimensions * count and margin >= 0:
                return cls(value[_HEAD.size :], count, spread, reach, margin, name=name, stretch=stretch)
        raise CorruptionError("the centres of an index of vectors cannot be read; run REINDEX")

    def stored(self) -> bytes:
        return _HEAD.pack(self.dimensions, self.count, self.margin, self.reach, self.spread, self.stretch) + self.points

    @property
    def dimensions(self) -> int:
        return len(self.points) // (4 * self.count)

    @property
    def due(self) -> int:
        """The number of rows in the index at which the next set is made."""
        return int.from_bytes(self.name[:_DUE_BYTES])


def centre_name(set_name: bytes, number: int) -> bytes:
    return set_name + number.to_bytes(2)


class PackedSets(Struct, frozen=True):
    """Sets as the cache of pieces holds them, each with its centres as searches need them."""

    sets: tuple[tuple[CentreSet, Centres], ...]

    @classmethod
    def of(cls, batch: EntryBatch) -> PackedSets:
        sets = map(CentreSet.read, batch.keys(), batch.values())
        return cls(tuple([(item, Centres(codec_for(item.dimensions), item.points, item.spread)) for item in sets]))

    @property
    def nbytes(self) -> int:
        return sum(centres.nbytes for _, centres in self.sets)
