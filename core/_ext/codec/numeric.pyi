"""A numeric as an integer of 128 bits and a scale."""

from decimal import Decimal

class Numeric:
    """A numeric on its way from a scan or a kernel to the next kernel."""

    def spilled_as(self) -> tuple[type[Decimal], tuple[str]]: ...
