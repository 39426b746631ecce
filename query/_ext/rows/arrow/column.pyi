"""Builds Arrow columns and exports them through the C data interface. For arrow_reader only."""
