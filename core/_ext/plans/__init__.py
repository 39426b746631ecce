"""Passes over plans and definitions, and the map that holds the latter."""
