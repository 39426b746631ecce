"""The external forms of values, as text and in binary, which bulk loads, files and protocols share.

Imports errors, values and types.
"""
