"""The codes of vectors: RaBitQ (Gao and Long, SIGMOD 2024)."""

from typing import Self, final

from phantomdb.query._ext.rows import EntryBatch

@final
class Codec:
    """Makes and packs the codes of vectors of one length. A vector is its floats of 32 bits, and `centres` some vectors
    one after the other. The methods raise ValueError if either is too short."""

    def __new__(cls, dimensions: int) -> Self: ...
    @property
    def dimensions(self) -> int: ...
    def nearest(self, centres: bytes, vector: bytes) -> tuple[int, float]:
        """(the number of the nearest centre, the square of its distance)"""
    def code(self, centres: bytes, number: int, vector: bytes) -> bytes:
        """The value of a vector's entry under one of the centres."""
    def __call__(self, batch: EntryBatch) -> Piece:
        """Packs the entries under a centre. Raises CorruptionError if a value has another length."""

@final
class Piece:
    """Some entries under one centre, laid out for the kernel."""

    @property
    def nbytes(self) -> int: ...
