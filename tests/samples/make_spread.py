"""Makes the samples of a sharded cluster, three nodes' folders each. The first has a transaction that is decided and
not resolved. In the second, group 0 has been split, and group 8 has given up its upper half, which has no replica yet.
In the third, a table is on its way into the groups, whose copies have a row too many and lack another.

    python -m tests.samples.make_spread nodes && tar cJf spread-nodes.tar.xz nodes
    python -m tests.samples.make_spread nodes --split && tar cJf split-nodes.tar.xz nodes
    python -m tests.samples.make_spread nodes --moving && tar cJf moving-nodes.tar.xz nodes
"""

import sys
from contextlib import suppress
from pathlib import Path

from phantomdb.cluster import identity
from phantomdb.cluster.groups.splits import Splits
from phantomdb.core.errors import NotLeader, PhantomError
from phantomdb.core.storage.sharding.copier import Copier
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.query.tables import sharding
from tests.support.cluster.servers import eventually
from tests.support.cluster.sharded_nodes import Cluster, begin_split, split


def refuse(*_arguments: object, **_options: object) -> int:
    raise NotLeader


def copy_and_stop(copier: Copier, snapshot: int = 0) -> None:
    follow(copier, snapshot)
    sharding._move = refuse
    raise PhantomError


follow, clause = Copier.follow, "PARTITION BY HASH (account)"
cluster = Cluster(Path(sys.argv[1]).absolute()).begin(3)
cluster.sharded_accounts()
with cluster.connect() as db:
    db.sql(
        "CREATE TABLE line (account int REFERENCES account, id int, name text UNIQUE, PRIMARY KEY (account, id)) "
        + ("" if "--moving" in sys.argv else clause)
    )
    db.sql("INSERT INTO line SELECT n % 7 + 1, n, 'line ' || n FROM generate_series(1, 30) n")
    eventually(cluster.is_whole)
    for replica in cluster.replicas(8):
        replica.store.flush()
    if "--split" in sys.argv:
        split(cluster, 0, 4)
    elif "--moving" in sys.argv:
        db.sql("UPDATE line SET id = 31, name = 'line 31' WHERE id = 9")
        sharding.SMALL_TABLE_BYTES, Copier.follow = 100, copy_and_stop
        db.sql("SET statement_timeout = '3s'")  # the move goes on without it
        with suppress(PhantomError):
            db.sql(f"ALTER TABLE line {clause}")
        db.sql("UPDATE line SET id = 9, name = 'line 9' WHERE id = 31")
    else:
        Participant.resolve_intents = refuse
    db.sql("UPDATE account SET money = money + CASE WHEN id <= 20 THEN 1 ELSE -1 END")
if "--split" in sys.argv:
    Splits.must_wait = lambda _self, group, _number: bool(group.split_at)
    begin_split(cluster, 8)
    eventually(lambda: all(12 in cluster.groups(node).refresh().by_number for node in cluster.nodes))
cluster.close()
for folder in map(str, cluster.folder.iterdir()):  # whoever opens the sample must not call these ports
    own = identity.read(folder)
    own.locations = {own.replica: own.locations[own.replica]}
    own.write(folder)
