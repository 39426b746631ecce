"""Simulates a cluster in one thread. Everything that can fail does, and a seed determines what and when."""
