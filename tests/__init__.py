"""The tests, laid out like the source. What they share is in `tests.support`."""
