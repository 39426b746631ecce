"""Finds out what nobody has stated of a file: its format, encoding, layout and types."""
