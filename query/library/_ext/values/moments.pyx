"""The sums behind variances and regressions of floats, by Youngs and Cramer's recurrence."""
from libc.math cimport INFINITY, NAN, isfinite, isinf, isnan
from libc.stdint cimport int64_t


cdef inline double _with_square(double squares, double square, double value, double total) noexcept nogil:
    """The sum of squares after `value` has joined `total`. NaN: a value was not finite. Infinite: an overflow."""
    if isnan(squares) or not isfinite(value):
        return NAN
    return INFINITY if isinf(total) else squares + square


cdef class MomentSums:
    cdef public int64_t count
    cdef public double sum_x, sum_y, xx, yy, xy

    def add(self, first, second=0.0):
        cdef double x, y, count, dx, dy, scale
        if first is None or second is None:
            return
        y, x = first, second
        self.count += 1
        count = <double> self.count
        self.sum_x, self.sum_y = self.sum_x + x, self.sum_y + y
        dx, dy = x * count - self.sum_x, y * count - self.sum_y
        scale = 1.0 / max(count * (count - 1), 1.0)
        self.xx = _with_square(self.xx, dx * dx * scale, x, self.sum_x)
        self.yy = _with_square(self.yy, dy * dy * scale, y, self.sum_y)
        self.xy = NAN if isnan(self.xx + self.yy) else self.xy + dx * dy * scale
