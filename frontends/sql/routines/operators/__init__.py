"""Users' operators, each of which stands for a user's function. A database without any never loads these modules.

definitions.py    CREATE OPERATOR, and the operator that DROP and others name
uses.py           an operator in an expression
spelling.py       how definitions store it in their texts
"""
