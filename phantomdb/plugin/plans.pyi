# Made by docs/make_plugin.py.
"""Plans: their nodes (`plan`), the builder, functions, rewriting, evaluation of expressions, and EXPLAIN."""

from phantomdb.core.plans import plan
from phantomdb.core.functions.json.twins import READERS as JSON_READERS, WRITERS as JSON_WRITERS
from phantomdb.core.plans.builder import COMPARISONS, Builder, is_untyped, type_of_all, type_of_value
from phantomdb.core.functions.properties import Digits, Operation, Source
from phantomdb.core.functions.registry import (
    FunctionKind,
    Like,
    Overload,
    Volatility,
    extensions_with_overload,
    overloads,
    register,
    resolve,
)
from phantomdb.core.functions.text.expressions import Expression as RegularExpression
from phantomdb.core.plans.rewrite import outputs, references, renumbered, substitute, transform, walk
from phantomdb.core.plans.facts import (
    CONTEXT,
    ELSEWHERE,
    LOCKS,
    MODIFIES,
    ROUTINE,
    SET_CALL,
    SUBQUERY,
    VOLATILE,
    WRITES,
    facts,
    only_reads,
    traits_of,
)
from phantomdb.core.plans.locks import carrying, locked, with_keys
from phantomdb.core.plans.set_calls import project_sets
from phantomdb.core.plans.conditions import conjuncts
from phantomdb.core.plans.evaluate import Evaluator, compile_expression, is_immutable_cast
from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.query.changes.as_query import is_plain
from phantomdb.core.query.explain.trees import ExplainedNode, Operators, Tree, groups_of, of_rows
from phantomdb.core.query.query_executor import Profile
from phantomdb.core.query.rows.parts import NodeSummary

__all__ = [
    "COMPARISONS",
    "CONTEXT",
    "ELSEWHERE",
    "JSON_READERS",
    "JSON_WRITERS",
    "LOCKS",
    "MODIFIES",
    "ROUTINE",
    "SET_CALL",
    "SUBQUERY",
    "VOLATILE",
    "WRITES",
    "Builder",
    "Digits",
    "EvaluationContext",
    "Evaluator",
    "ExplainedNode",
    "FunctionKind",
    "Like",
    "NodeSummary",
    "Operation",
    "Operators",
    "Overload",
    "Profile",
    "RegularExpression",
    "Source",
    "Tree",
    "Volatility",
    "carrying",
    "compile_expression",
    "conjuncts",
    "extensions_with_overload",
    "facts",
    "groups_of",
    "is_immutable_cast",
    "is_plain",
    "is_untyped",
    "locked",
    "of_rows",
    "only_reads",
    "outputs",
    "overloads",
    "plan",
    "project_sets",
    "references",
    "register",
    "renumbered",
    "resolve",
    "substitute",
    "traits_of",
    "transform",
    "type_of_all",
    "type_of_value",
    "walk",
    "with_keys",
]
