"""The merging cursor. Nothing here is called from Python; tests use probes.cursors."""
