"""The sums behind variances and regressions of floats, by Youngs and Cramer's recurrence."""

class MomentSums:
    """Count, sums, and sums of squared deviations of pairs (y, x); for a single column x is always 0."""

    count: int
    sum_x: float
    sum_y: float
    xx: float
    yy: float
    xy: float
    def add(self, first: float | None, second: float | None = 0.0) -> None:
        """Passes over a pair with a NULL."""
