"""What a frontend implements, and what a server offers it. phantomdb.plugin publishes these. It imports sessions."""
