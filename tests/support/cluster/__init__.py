"""Nodes, networks, workloads and checkers for tests of clusters."""
