"""What text search does to the rows of a table: its triggers, and new stems after a change of the stemmer."""
