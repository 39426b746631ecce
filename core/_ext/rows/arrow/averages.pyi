"""Divides a column of sums by their counts, to the digits of core/functions/numbers/scales.py, in 128-bit integers."""

def averages(totals: memoryview, scale: int, counts: memoryview, result_scale: int) -> tuple[bytearray, list[int]]:
    """(the quotients, the rows whose quotient has too many digits). Sums and quotients are the data of Arrow's
    decimal128. Those rows, and those with a count of 0, get a zero."""
