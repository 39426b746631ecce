"""Documents, random calls and MongoDB's own programs."""
