"""What all extensions stand on: the platform, statuses, the budget of memory, and the limits of inline work."""
