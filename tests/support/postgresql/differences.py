"""What is known to differ from PostgreSQL, with the reason; docs/reference/functions.md and
docs/reference/conformance.md tell users.

Values: answers.py takes these as equal. What the vector executor computes has other zeros at the end of a numeric
without declared digits, and quotients of quotients may have fewer digits; sums of floats depend on the order of
their rows; varchar without a length is text.
"""

from __future__ import annotations

# PostgreSQL answers and we refuse: SQLSTATE, a part of the message, why.
REFUSED = [
    ("0A000", "ALL of documents", "EXCEPT ALL and INTERSECT ALL of documents are not there"),
]
# We answer and PostgreSQL refuses: SQLSTATE, a part of the message, why. Class 22, errors of values, needs no entry in
# either list: which rows an expression is computed for is the planner's choice, and NaN, numerics of more than
# 38 digits and years beyond 9999 may be errors of values here.
ANSWERED = [
    ("42883", "function min(", "min() and max() take all types that have an order"),
    ("42883", "function max(", "the same"),
]


def is_known(listed: list[tuple[str, str, str]], sqlstate: str, message: str) -> bool:
    return any(sqlstate == state and part in message for state, part, _ in listed)
