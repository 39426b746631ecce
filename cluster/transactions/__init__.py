"""Transactions across the nodes of a cluster; docs/distributed-transactions.md describes the protocol."""
