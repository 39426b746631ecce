"""A mutation's response is known at its commit, so that a server can store both together."""

from __future__ import annotations

from typing import Any

from tests.support.graphql import graphql_database


class Commits:
    """Notes the answer that a receipt would have."""

    def __init__(self, session: Any) -> None:
        self.session, self.answers = session, list[bytes | None]()

    def begin(self) -> None:
        pass

    def take(self, transaction: object, *, is_all: bool) -> bool:
        self.answers.append(self.session.known_answer)
        return False


def test_the_commit_knows_the_response_with_the_locations_of_its_errors() -> None:
    with graphql_database("CREATE TABLE item (id integer PRIMARY KEY, weight float8 DEFAULT 'NaN')") as db:
        session: Any = db.session()
        commits = session.commits = Commits(session)
        responses = [session.graphql(f"mutation {{ insertItem(rows: {{id: {n}}}) {{ weight }} }}") for n in range(3)]
        assert commits.answers == [response.json for response in responses]  # the later texts are lifted
        assert [response.errors[0]["locations"] for response in responses] == [[{"line": 1, "column": 12}]] * 3
        assert session.known_answer is None


def test_the_response_is_not_the_answer_of_a_transaction_around_it() -> None:
    with graphql_database("CREATE TABLE item (id integer PRIMARY KEY)") as db:
        session: Any = db.session()
        commits = session.commits = Commits(session)
        session.begin()
        session.graphql("mutation { insertItem(rows: {id: 1}) { id } }").raise_for_errors()
        session.commit()
        assert commits.answers == [None]
