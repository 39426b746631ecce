"""The definitions of the SQL functions that statements call for each value, one extension for each family."""
