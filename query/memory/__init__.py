"""The budget of memory: its shares, what statements claim of it, and who holds what."""
