"""Files and folders, without the GIL."""
