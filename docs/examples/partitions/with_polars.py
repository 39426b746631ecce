"""Polars reads a query; ADBC fetches its partitions side by side. `python with_polars.py URL`; see partitions.py."""

import sys

import polars
from partitions import QUERY, connect

with connect(sys.argv[1]) as connection:
    accounts = polars.read_database(QUERY, connection)
print(accounts.height, "accounts hold", accounts["balance"].sum())
