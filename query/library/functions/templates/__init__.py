"""The templates of to_char() and its inverses, for dates and for numbers. functions.py registers the functions."""
