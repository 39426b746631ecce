"""One node's keys and values: the store, its tree of tables, its files, and the work that maintains them.

Begin with store.py. A "table" here is a sorted file of the LSM tree. The room imports errors, support and the codec.
"""
