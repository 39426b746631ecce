"""Import of files into tables, and export of tables and queries to files."""
