"""What nodes send each other as a cluster grows, counted in the simulator, which runs the real node.

    python -m asv_bench.clusters.many_nodes [--nodes 5 12 25 50] [--seconds 4]

Under load each node commits 20 transactions a second, each in one group. The figures are those of the root's leader:
the frames that it sends and gets, and their bytes. Gossip is not among them. The simulator's processors take no time,
so its seconds are those of the protocol alone.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import closing
from functools import partial

from asv_bench.support.options import Parser
from phantomdb.cluster.node import settings_of
from phantomdb.cluster.replica import ROOT
from tests.simulator.transactions.cluster import first_places
from tests.simulator.transactions.history import Key, Transaction
from tests.simulator.transactions.node import SimulatedNode
from tests.simulator.transactions.sessions import Session
from tests.simulator.transactions.simulation import Scene, failing_on_errors
from tests.simulator.world import World

PAUSE_S = 0.05  # between the transactions of a node
SETTLE_S = 5.0


def write(scene: Scene, node: SimulatedNode, group: int) -> Transaction:
    async def steps(session: Session) -> None:
        await session.begin()
        await session.commit([Key(group, 0)])

    return scene.begin(node, steps)


def traffic(scene: Scene, work: Callable[[], object]) -> tuple[int, int, int]:
    """The frames and bytes of the root's leader, and the bytes of all nodes."""
    leader, counts = scene.leader_of(ROOT).number, Counter[str]()

    def count(source: int, target: int, frame: bytes) -> bool:
        is_leaders = leader in (source, target)
        counts.update(frames=is_leaders, size=is_leaders * len(frame), all=len(frame))
        return False

    scene.intercept = count
    work()
    scene.intercept = None
    return counts["frames"], counts["size"], counts["all"]


def measure(count: int, seconds: float) -> None:
    with closing(Scene(World(0), first_places(count), settings_of())) as scene, failing_on_errors():

        def wait(wait_s: float) -> None:
            scene.world.run(scene.world.now + wait_s)

        def load() -> None:
            groups = [group.number for group in scene.map.groups]
            for step in range(int(seconds / PAUSE_S)):
                for node in scene.running:
                    group = next(iter(node.agent.leaderships.by_group.keys() - {ROOT}), groups[step % len(groups)])
                    scene.world.after(scene.world.random.uniform(0, PAUSE_S), partial(write, scene, node, group))
                wait(PAUSE_S)

        def write_to_root() -> None:
            for _ in range(20):
                record = write(scene, scene.leader_of(ROOT), ROOT)
                scene.run_until(lambda record=record: record.outcome == "committed", step_s=0.001)

        def restart() -> None:
            node = scene.running[-1]
            node.crash()
            wait(SETTLE_S)
            node.start()
            wait(SETTLE_S)

        def say(what: str, work: Callable[[], object], per: float) -> None:
            frames, size, size_of_all = traffic(scene, work)
            print(
                f"{count:5} {what:28} {frames / per:9,.0f} {size / per / 1e3:11,.1f} {size_of_all / per / 1e3:12,.1f}"
            )

        scene.start()
        scene.require_rest()
        wait(SETTLE_S)
        say("a second at rest", partial(wait, seconds), seconds)
        say("a second under load", load, seconds)
        wait(SETTLE_S)
        say("a commit of the root", write_to_root, 20)
        say("a node's death and return", restart, 1)
        scene.check()


def main() -> None:
    parser = Parser(__doc__, tiny="--nodes 3 --seconds 0.2")
    parser.add_argument("--nodes", type=int, nargs="+", default=[5, 12, 25, 50])
    parser.add_argument("--seconds", type=float, default=4.0, help="simulated, at rest and under load")
    options = parser.parse_args()
    print(f"nodes {'':28} {'frames':>9} {'kB':>11} {'kB of all':>12}")
    for count in options.nodes:
        measure(count, options.seconds)


if __name__ == "__main__":
    main()
