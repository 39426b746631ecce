"""Compiled parts of the readers of files."""
