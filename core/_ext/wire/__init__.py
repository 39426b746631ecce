"""Rows as JSON, for responses."""
