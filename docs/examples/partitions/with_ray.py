"""Tasks of Ray read a partition each. `python with_ray.py URL`; see partitions.py."""

import os
import site
import sys
import tempfile
from pathlib import Path

from partitions import QUERY, partitions_of, read


def totals(url: str, partition: bytes) -> tuple[int, int]:
    balances = read(url, partition)["balance"].to_numpy()
    return len(balances), int(balances.sum())


with tempfile.TemporaryDirectory() as home:
    # A Ray of its own, on loopback addresses, that reports nothing. Even so it would ask the metadata services of
    # clouds where it runs, unless it finds this file in the home folder.
    Path(home, "ray_bootstrap_config.yaml").write_text("{}")
    os.environ.update(
        PYTHONUSERBASE=site.getuserbase(), HOME=home, RAY_USAGE_STATS_ENABLED="0", RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER="0"
    )
    import ray

    with ray.init(address="local", num_cpus=2, include_dashboard=False, object_store_memory=100 << 20):
        partitions, _ = partitions_of(sys.argv[1], QUERY)
        tasks = [ray.remote(totals).remote(sys.argv[1], partition) for partition in partitions]
        counts, sums = zip(*ray.get(tasks), strict=True)
print(sum(counts), "accounts hold", sum(sums))
