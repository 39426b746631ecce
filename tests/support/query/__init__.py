"""Plans, queries and calls of functions for tests of the executors."""
