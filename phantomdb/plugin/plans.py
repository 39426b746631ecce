"""Plans: their nodes (`plan`), the builder, functions, rewriting, evaluation of expressions, and EXPLAIN."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.plans": "plan",
        "phantomdb.core.functions.json.twins": "READERS as JSON_READERS, WRITERS as JSON_WRITERS",
        "phantomdb.core.plans.builder": "COMPARISONS, Builder, is_untyped, type_of_all, type_of_value",
        "phantomdb.core.functions.properties": "Digits, Operation, Source",
        "phantomdb.core.functions.registry": """
        FunctionKind, Like, Overload, Volatility, extensions_with_overload, overloads, register, resolve""",
        "phantomdb.core.functions.text.expressions": "Expression as RegularExpression",
        "phantomdb.core.plans.rewrite": "outputs, references, renumbered, substitute, transform, walk",
        "phantomdb.core.plans.facts": (
            "CONTEXT, ELSEWHERE, LOCKS, MODIFIES, ROUTINE, SET_CALL, SUBQUERY, VOLATILE, WRITES, facts, only_reads, "
            "traits_of"
        ),
        "phantomdb.core.plans.locks": "carrying, locked, with_keys",
        "phantomdb.core.plans.set_calls": "project_sets",
        "phantomdb.core.plans.conditions": "conjuncts",
        "phantomdb.core.plans.evaluate": "Evaluator, compile_expression, is_immutable_cast",
        "phantomdb.core._ext.rows.row_expressions": "EvaluationContext",
        "phantomdb.core.query.changes.as_query": "is_plain",
        "phantomdb.core.query.explain.trees": "ExplainedNode, Operators, Tree, groups_of, of_rows",
        "phantomdb.core.query.query_executor": "Profile",
        "phantomdb.core.query.rows.parts": "NodeSummary",
    },
)
