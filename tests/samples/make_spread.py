"""Makes the samples of a sharded cluster, three nodes' folders each. The first has a transaction that is decided and
not resolved. In the second, group 0 has been split, and group 8 has given up its upper half, which has no replica yet.

    python -m tests.samples.make_spread nodes && tar cJf spread-nodes.tar.xz nodes
    python -m tests.samples.make_spread nodes --split && tar cJf split-nodes.tar.xz nodes
"""

import sys
from pathlib import Path

from phantomdb.cluster import identity
from phantomdb.cluster.groups.splits import Splits
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.sharding.participant import Participant
from tests.support.cluster.servers import eventually
from tests.support.cluster.sharded_nodes import Cluster, begin_split, split


def refuse(*_arguments: object, **_options: object) -> int:
    raise NotLeader


cluster = Cluster(Path(sys.argv[1]).absolute()).begin(3)
cluster.sharded_accounts()
with cluster.connect() as db:
    db.sql(
        "CREATE TABLE line (account int REFERENCES account, id int, name text UNIQUE, PRIMARY KEY (account, id)) "
        "PARTITION BY HASH (account)"
    )
    db.sql("INSERT INTO line SELECT n % 7 + 1, n, 'line ' || n FROM generate_series(1, 30) n")
    eventually(cluster.is_whole)
    for replica in cluster.replicas(8):
        replica.store.flush()
    if "--split" in sys.argv:
        split(cluster, 0, 4)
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
