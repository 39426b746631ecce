"""From the parameters of a direct change (query/prepared/changes.py) to the source rows of the row writer.

    ValuesChange   the rows of VALUES
    ScanChange     the few rows of a prepared query
"""
cimport cython

from functools import partial

from phantomdb.query._ext.rows cimport RowsFields
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.rows.writing cimport RowChange
from phantomdb.query._ext.values cimport ParameterTypes, RowExpression, computed
from phantomdb.query._ext.values import computed_rows
from phantomdb.query._ext.rows import as_they_are
from phantomdb.query._ext.rows.spilling import spooled

cdef object _as_they_are = as_they_are


@cython.final
cdef class ValuesChange(Change):
    """Writes the rows of VALUES."""

    cdef RowChange change
    cdef ParameterTypes fits
    cdef tuple cells
    cdef bint is_raw

    def __init__(self, RowChange change not None, ParameterTypes fits not None, cells, bint is_raw):
        self.change, self.fits, self.is_raw = change, fits, is_raw
        self.cells = tuple([tuple([<RowExpression?> cell for cell in row]) for row in cells])

    cdef object apply(self, TransactionCore core, parameters, RowsFields rows):
        cdef list source
        if not self.is_raw:
            if (parameters := self.fits.values(parameters)) is None:
                return None
        elif len(parameters) != self.fits.count:
            return None
        source = [computed(self.cells[0], parameters)] if len(self.cells) == 1 else self.source((parameters,))
        return self.change.attempt(core, rows, source, () if self.is_raw else parameters, self.is_raw)

    def apply_many(self, TransactionCore core not None, many, rows=None):
        if self.is_raw:
            if set(map(len, many)) != {self.fits.count}:
                return None
        elif (many := self.fits.all(many)) is None:
            return None
        changed = self.change.attempt(core, rows, self.source(many), (), self.is_raw)
        return len(changed) if type(changed) is list else changed

    cdef list source(self, tails):
        if len(self.cells) == 1:
            return computed_rows(tails, self.cells[0])
        return [computed(expressions, tail) for tail in tails for expressions in self.cells]


@cython.final
cdef class ScanChange(Change):
    """Writes the rows of a prepared query, if they are few. `is_streamed`: without a list of them, if possible."""

    cdef RowChange change
    cdef ParameterTypes fits
    cdef object query, shaped, most_cost
    cdef bint is_streamed

    def __init__(self, RowChange change not None, ParameterTypes fits not None, query, most_cost, shaped,
                 bint is_streamed):
        self.change, self.fits, self.query, self.most_cost = change, fits, query, most_cost
        self.shaped, self.is_streamed = shaped, is_streamed

    cdef object apply(self, TransactionCore core, parameters, RowsFields rows):
        if (values := self.fits.values(parameters)) is None:
            return None
        if self.is_streamed:
            return self.query.few_rows(core, values, self.most_cost, partial(self._consume, core, rows, values))
        if (source := self.query.few_rows(core, values, self.most_cost, _as_they_are)) is None:
            return None
        if self.shaped is not None:
            shaped = self.shaped(source, tuple(values))
            source = list(shaped) if type(source) is list else spooled(shaped, "changed rows")
        return self.change.attempt(core, rows, source, values, False)

    def _consume(self, TransactionCore core not None, rows, values, source):
        return self.change.attempt(core, rows, source, values, False)
