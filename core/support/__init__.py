"""Small tools that know nothing of databases: clocks, declared options, the machine, the operating system.

The room imports only the errors.
"""
