"""Counts a server's requests and their durations."""

from typing import TypeAlias

_Series: TypeAlias = tuple[str, str, str, str]  # protocol, route, HTTP's method or "", status

BOUNDS_S: tuple[float, ...]

class Counters:
    """The number and duration of a server's requests, for /metrics. Thread-safe.

    These are plain numbers because Prometheus' own counters take several microseconds for each request, and a folder's
    server would have to load them for nothing."""

    def __init__(self) -> None: ...
    def note(self, series: _Series, duration_s: float) -> None: ...
    def add(self, series: _Series, count: int) -> None:
        """Counts requests whose time was not measured."""
    def read(self) -> tuple[dict[_Series, int], dict[tuple[str, str], tuple[list[int], float]]]:
        """The counts, and by protocol and route a histogram with the total time. That has the requests between each of
        BOUNDS_S and the one before it, and then those beyond the last."""
