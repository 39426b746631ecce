"""Compiled parts of a node's loop."""
