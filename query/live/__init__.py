"""Live queries: results that are kept up to date with the commits that feeds/ follows. It imports sessions."""
