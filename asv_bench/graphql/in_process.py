"""A list of 100 flights in process, beside graphql-core with batching resolvers: processor time, in turns.

python -m asv_bench.graphql.in_process [--runs 15]
"""

from __future__ import annotations

import statistics
import time

from asv_bench.benchmarks.flights_graphql import Flights
from asv_bench.support.options import Parser


def main() -> None:
    arguments = Parser(__doc__, tiny="--runs 1")
    arguments.add_argument("--runs", type=int, default=15)
    runs = arguments.parse_args().runs
    flights = Flights()
    flights.setup()
    times: dict[str, list[float]] = {"phantomdb": [], "graphql-core": []}
    for _ in range(runs):
        for name, call, count in (
            ("phantomdb", flights.time_phantomdb, 60),
            ("graphql-core", flights.time_graphql_core_with_loaders, 3),
        ):
            began = time.process_time()  # other programs on the machine do not count
            for _ in range(count):
                call()
            times[name].append((time.process_time() - began) / count * 1e6)
    medians = {name: statistics.median(values) for name, values in times.items()}
    print(
        ", ".join(f"{name} {median:.0f} µs" for name, median in medians.items()),
        f": {medians['graphql-core'] / medians['phantomdb']:.1f} times as fast",
    )
    flights.teardown()


if __name__ == "__main__":
    main()
