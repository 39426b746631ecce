"""Servers in the process of a test, and clients of their protocols."""
