"""One traversal judges a document as graphql-core's validate() does, and finds on which variables the plans depend."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from typing import Any

import pytest
from graphql import DocumentNode, GraphQLError, ScalarLeafsRule, parse, validate

import phantomdb
from phantomdb.frontends.graphql import validation
from phantomdb.frontends.graphql.errors import RequestError
from tests.support.graphql import data_of, graphql_database

TEXTS = [
    """query A($n: Int = 2, $id: Int!, $yes: Boolean!, $o: SortOrder!) { flightById(id: $id) { ...F @include(if: $yes) }
    flight(where: {miles: {in: [1, $n]}, not: {price: {gt: 1.5}}}, orderBy: [{id: $o}], limit: $n) { x: id ...F } }
    fragment F on Flight { id number ... on Flight { airlineByAirlineCode { name ...G } } booking(limit: $n) { id } }
    fragment G on Airline { code @skip(if: false) __typename }""",
    """mutation B($id: Int!, $to: String) { a: updateFlightById(id: $id, set: {target: $to, miles: null}) { ...F }
    insertAirline(rows: [{code: "Z", name: "Zed"}]) { name } } fragment F on Flight { id miles }
    subscription C($id: Int!) { flightById(id: $id) { ...F } }
    query D { __type(name: "Flight") { fields { name } } }""",
]
OTHERS = ["1e400", "null", "@skip(if: $n)", "@defer", "...G", "...F", "type T { a: Int }", "x: number", "{ id }", "[]"]


@pytest.fixture(scope="module")
def schema() -> Iterator[Any]:
    with graphql_database() as db:
        yield db.frontend("graphql").schema


def require_same_verdict(schema: Any, text: str) -> bool:
    """Returns whether the document is valid."""
    document = parse(text)
    expected = [error.message for error in validate(schema.graphql, document, validation.ALL_RULES)]
    assert sorted(messages_of(schema, document)) == sorted(expected), text
    return not expected


def messages_of(schema: Any, document: DocumentNode) -> list[str]:
    try:
        validation.validated(schema, document)
    except RequestError as refusal:
        return [error["message"] for error in refusal.errors]
    return []


@pytest.mark.slow
@pytest.mark.seeds(2)
@pytest.mark.parametrize("text", TEXTS, ids=["query", "several"])
def test_documents_with_one_changed_word_are_judged_as_by_graphql_core(schema: Any, text: str, seed: int) -> None:
    dice, words, verdicts = random.Random(seed), re.findall(r'"\w+"|(?:\.\.\.|[$@])?[\w.]+|\S', text), list[bool]()
    assert require_same_verdict(schema, " ".join(words))
    while len(verdicts) < 60:
        changed, place, other = list(words), dice.randrange(len(words)), dice.choice(words + OTHERS * 3)
        changed[place] = dice.choice(["", other, f"{other} {words[place]}"])
        try:
            parse(" ".join(changed))
        except GraphQLError:
            continue
        verdicts.append(require_same_verdict(schema, " ".join(changed)))
    assert not all(verdicts)


@pytest.mark.parametrize("text", ["{ flight { id } }", "{ flight { nothing } }"], ids=["valid", "invalid"])
def test_a_document_is_validated_once(schema: Any, text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    seen = list[str]()
    monkeypatch.setattr(ScalarLeafsRule, "enter_field", lambda _rule, node, *_: seen.append(node.name.value))
    assert bool(messages_of(schema, parse(text))) == ("nothing" in text)
    assert len(seen) == 2


def test_validation_ends_at_the_limit_of_errors(schema: Any) -> None:
    messages = messages_of(schema, parse("{ __typename " + " ".join(f"@a{n}" for n in range(150)) + " }"))
    assert len(messages) == validation.ERRORS_MAX + 1
    assert messages[-1].startswith("Too many validation errors")


@pytest.mark.parametrize(
    "text",
    [
        "query ($n: Int) { flight { id } }",
        "{ flight { ...F } } fragment F on Flight { booking(limit: $n) { id } }",
        "query ($n: String) { flight { ...F } } fragment F on Flight { booking(limit: $n) { id } }",
        "query A($n: Int) { ...F } query B { ...F } fragment F on Query { booking(limit: $n) { id } }",
    ],
)
def test_the_rules_about_variables_see_all_usages(schema: Any, text: str) -> None:
    assert not require_same_verdict(schema, text)


def test_a_nullable_variable_as_the_only_member_is_judged_as_by_graphql_core(schema: Any) -> None:
    require_same_verdict(schema, "query ($o: SortOrder) { flight(orderBy: [{id: $o}]) { id } }")


@pytest.mark.slow
def test_a_long_chain_of_fragments_is_judged_as_by_graphql_core(schema: Any) -> None:
    chain = " ".join(f"fragment F{n} on Flight {{ ...F{n + 1} }}" for n in range(210))
    require_same_verdict(schema, f"{{ flight {{ ...F0 }} }} {chain} fragment F210 on Flight {{ id }}")


def test_a_directive_of_a_field_in_python_follows_its_variable_at_each_run() -> None:
    app = phantomdb.App()

    @app.mutation
    def echo(flag: bool) -> bool:
        return flag

    with graphql_database() as db:
        app.start(db)
        text = "mutation ($yes: Boolean!) { echo(flag: $yes) @include(if: $yes) }"
        assert [data_of(db, text, {"yes": yes}) for yes in (True, False, True)] == [{"echo": True}, {}, {"echo": True}]
