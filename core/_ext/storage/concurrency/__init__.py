"""Concurrency control: the read set, write set and intents of a transaction, and their validation."""
