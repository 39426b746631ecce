"""A data frame of Dask with a task for each partition. `python with_dask.py URL`; see partitions.py."""

import sys

import dask.dataframe
from partitions import QUERY, partitions_of, read

url = sys.argv[1]
partitions, schema = partitions_of(url, QUERY)
accounts = dask.dataframe.from_map(
    lambda partition: read(url, partition).to_pandas(), partitions, meta=schema.empty_table().to_pandas()
)
count, total = dask.compute(accounts["id"].count(), accounts["balance"].sum())
print(count, "accounts hold", total)
