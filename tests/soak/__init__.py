"""Runs the long tests, and the other tests in their variants: docs/internals/testing.md."""
