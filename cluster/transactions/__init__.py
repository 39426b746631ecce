"""Transactions across the nodes of a cluster; docs/internals/distributed-transactions.md describes the protocol."""
