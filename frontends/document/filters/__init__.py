"""Filters and validators: which documents match."""
