"""Import of SQLite's databases."""
