"""Finds the numbers of a JSON text that a double may not hold, at the speed of a scan."""

def long_fractions(text: bytes | bytearray) -> bytes:
    """The numbers with a point or an exponent that have more than 15 significant digits, or lie at the ends of a
    double's range. Each is spelled in one way, without its sign, and followed by a comma: b"1234567890123456e-2,"."""
