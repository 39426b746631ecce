"""What tests share. pytest imports this package with tests/conftest.py; a child process needs `paths.environment()`."""
