"""Validation of a transaction against newer versions and claims; it has no Python interface."""
