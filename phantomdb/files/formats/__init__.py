"""A reader of batches of rows for each format of files."""
