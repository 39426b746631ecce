"""python -m tests.simulator: simulated runs, by seed."""

from __future__ import annotations

import argparse
import sys

from tests.simulator.invariants import Violation
from tests.simulator.simulation import Simulation
from tests.simulator.transactions.simulation import TransactionSimulation


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulator",
        description="A group of replicas that agree by Raft, under simulated faults. A seed always gives the same run.",
    )
    parser.add_argument("--seed", type=int, help="run this seed and print what happens")
    parser.add_argument("--first", type=int, default=0, help="the first of many seeds")
    parser.add_argument("--count", type=int, default=100, help="how many seeds to run")
    parser.add_argument("--seconds", type=float, default=5.0, help="simulated seconds of faults in each run")
    parser.add_argument(
        "--transactions",
        action="store_true",
        help="simulate several groups on real stores, and transactions across them",
    )
    parser.add_argument("--splits", action="store_true", help="as --transactions, and groups are split meanwhile")
    parser.add_argument("--nodes", type=int, default=0, help="with --transactions: how many, if not three to five")
    options = parser.parse_args()

    def kind(seed: int) -> Simulation | TransactionSimulation:
        if options.transactions or options.splits:
            return TransactionSimulation(seed, options.splits, options.nodes)
        return Simulation(seed)

    if options.seed is not None:
        simulation = kind(options.seed)
        simulation.world.trace = print
        print(simulation.run(options.seconds))
        return 0
    failed = 0
    for seed in range(options.first, options.first + options.count):
        try:
            kind(seed).run(options.seconds)
        except Violation as violation:
            failed += 1
            print(violation)
    print(f"{options.count} seeds, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
