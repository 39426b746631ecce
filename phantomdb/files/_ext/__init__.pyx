"""Compiled parts of the readers of files."""
include "csv_records.pyx"
