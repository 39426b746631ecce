"""What each statement adds to the statistics of its session."""
