"""Validation of a transaction against newer versions and intents; it has no Python interface."""
