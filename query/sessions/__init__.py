"""A session: its state, its statements, and what it provides to functions and programs."""
