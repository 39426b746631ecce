"""The types that users define: how each kind is made and altered, and what that does to stored values."""
