"""Transactions: what they read, write and lock, and their validation."""
