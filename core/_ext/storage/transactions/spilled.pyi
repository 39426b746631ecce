"""Validation of transactions whose writes are partly on disk."""
