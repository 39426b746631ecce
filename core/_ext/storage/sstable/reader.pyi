"""The open file of a sorted table. No Python names: see table_file and table."""
