"""Makes the sample of a spread cluster: three nodes' folders, with a transaction that is decided and not finished.

    python -m tests.samples.make_spread nodes && tar cJf spread-nodes.tar.xz nodes
"""
import sys
from pathlib import Path

from phantomdb.cluster import identity
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.spread.participant import Participant
from tests.support.cluster.servers import eventually
from tests.support.cluster.spread_nodes import Cluster


def refuse(*_arguments: object, **_options: object) -> int:
    raise NotLeader


cluster = Cluster(Path(sys.argv[1]).absolute()).begin(3)
cluster.spread_accounts()
with cluster.connect() as db:
    db.sql("CREATE TABLE line (account int REFERENCES account, id int, name text UNIQUE, PRIMARY KEY (account, id)) "
           "PARTITION BY HASH (account)")
    db.sql("INSERT INTO line SELECT n % 7 + 1, n, 'line ' || n FROM generate_series(1, 30) n")
    eventually(cluster.is_whole)
    for replica in cluster.replicas(8):
        replica.store.flush()
    Participant.finish = refuse
    db.sql("UPDATE account SET money = money + CASE WHEN id <= 20 THEN 1 ELSE -1 END")
cluster.close()
for folder in map(str, cluster.folder.iterdir()):            # whoever opens the sample must not call these ports
    own = identity.read(folder)
    own.locations = {own.replica: own.locations[own.replica]}
    own.write(folder)
