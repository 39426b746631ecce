"""Parts of the engine driven from Python, for tests. They are built in a checkout only, and are not in the wheel."""
