"""The read cursor: which versions a snapshot sees. Nothing here is called from Python; tests use probes.cursors."""
