"""From the parameters of a direct change (core/query/fast/changes.py) to the source rows of the row writer.

    ValuesChange   the rows of VALUES
    KeyChange      the row of a KeyQuery, which finds it by the primary key
    ScanChange     the few rows of a prepared query
"""
cimport cython

from functools import partial

from ..rows_fields cimport RowsFields
from ...storage.transactions.transaction cimport TransactionCore
from ..row_changes cimport RowChange
from ..row_expressions cimport ParameterTypes, RowExpression, computed
from ..row_expressions import computed_rows
from ..row_reader cimport RowReader
from .statements cimport Change


cdef tuple checked(expressions):
    return tuple([<RowExpression?> expression for expression in expressions])


@cython.final
cdef class KeyQuery:
    """Computes expressions over one stored row and the parameters."""

    cdef RowReader reader
    cdef tuple key, expressions

    def __init__(self, RowReader reader not None, key, expressions):
        self.reader, self.key, self.expressions = reader, checked(key), checked(expressions)

    cpdef list read(self, TransactionCore core, parameters):
        cdef tuple row
        if core is None:
            raise TypeError("a change needs a transaction")
        core.require_open()
        row = self.reader.point(core, core.snapshot_ts, parameters, self.key)
        return [] if row is None else [computed(self.expressions, row + tuple(parameters))]


@cython.final
cdef class ValuesChange(Change):
    """Writes the rows of VALUES."""

    cdef RowChange change
    cdef ParameterTypes fits
    cdef tuple cells
    cdef bint is_raw

    def __init__(self, RowChange change not None, ParameterTypes fits not None, cells, bint is_raw):
        self.change, self.fits, self.is_raw = change, fits, is_raw
        self.cells = tuple([checked(expressions) for expressions in cells])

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
cdef class KeyChange(Change):
    """Writes the row of a KeyQuery."""

    cdef RowChange change
    cdef ParameterTypes fits
    cdef KeyQuery query
    cdef object shaped

    def __init__(self, RowChange change not None, ParameterTypes fits not None, KeyQuery query not None, shaped):
        self.change, self.fits, self.query, self.shaped = change, fits, query, shaped

    cdef object apply(self, TransactionCore core, parameters, RowsFields rows):
        if (values := self.fits.values(parameters)) is None:
            return None
        source = self.query.read(core, values)
        if self.shaped is not None:
            source = list(self.shaped(source, tuple(values)))
        return self.change.attempt(core, rows, source, values, False)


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
        if (source := self.query.few_rows(core, values, self.most_cost)) is None:
            return None
        if self.shaped is not None:
            source = list(self.shaped(source, tuple(values)))
        return self.change.attempt(core, rows, source, values, False)

    def _consume(self, TransactionCore core not None, rows, values, source):
        return self.change.attempt(core, rows, source, values, False)
