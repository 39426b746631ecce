"""MongoEngine, a mapper that stands on PyMongo's client, does its ordinary work on PhantomDB."""

from __future__ import annotations

from collections.abc import Iterator

import mongoengine as me
import pytest
from mongoengine.context_managers import query_counter
from mongoengine.queryset.visitor import Q

import phantomdb

pytestmark = pytest.mark.slow


class Author(me.Document):
    name = me.StringField(required=True, unique=True)
    tags = me.ListField(me.StringField())
    meta = {"indexes": ["tags"]}


class Comment(me.EmbeddedDocument):
    text = me.StringField()
    votes = me.IntField(default=0)


class Post(me.Document):
    title = me.StringField()
    author = me.ReferenceField(Author, reverse_delete_rule=me.CASCADE)
    about = me.GenericReferenceField()
    comments = me.EmbeddedDocumentListField(Comment)
    price = me.Decimal128Field()
    views = me.IntField(default=0)
    file = me.FileField()
    meta = {"indexes": [("title", "-views")], "ordering": ["-views"]}


@pytest.fixture(scope="module", autouse=True)
def connection(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    me.connect(
        "blog",
        host=str(tmp_path_factory.mktemp("blog")),
        mongo_client_class=phantomdb.MongoClient,
        uuidRepresentation="standard",
    )
    yield
    me.disconnect_all()


@pytest.fixture(autouse=True)
def posts() -> None:
    Post.drop_collection()
    Author.drop_collection()
    ada, bob = Author(name="Ada", tags=["x", "y"]).save(), Author(name="Bob").save()
    for number in range(10):
        Post(
            title=f"t{number}",
            author=ada if number % 2 else bob,
            about=ada,
            price="2.50",
            views=number,
            comments=[Comment(text="c", votes=number)],
        ).save()


def titles(found: object) -> list[str]:
    return [post.title for post in found]


def test_queries_find_the_right_documents() -> None:
    ada = Author.objects.get(tags="y")
    assert titles(Post.objects(Q(views__gt=7) | Q(title="t1"))) == ["t9", "t8", "t1"]
    assert titles(Post.objects(author=ada).order_by("views")[1:3]) == ["t3", "t5"]
    assert titles(Post.objects(title__iexact="T2")) == ["t2"] and titles(Post.objects(comments__votes=4)) == ["t4"]
    assert Post.objects(views__in=[1, 2, 30]).count() == 2 and Post.objects(title="none").first() is None
    assert (Post.objects.sum("views"), Post.objects.average("views")) == (45, 4.5)
    assert str(Post.objects.first().price) == "2.50"


def test_references_are_followed_and_joined() -> None:
    post = Post.objects(title="t1").first()
    assert post.author.name == post.about.name == "Ada"
    assert Post.objects(about=post.about).count() == 10
    joined = Post.objects.aggregate(
        [
            {"$lookup": {"from": "author", "localField": "author", "foreignField": "_id", "as": "a"}},
            {"$unwind": "$a"},
            {"$group": {"_id": "$a.name", "n": {"$sum": "$views"}}},
            {"$sort": {"_id": 1}},
        ]
    )
    assert list(joined) == [{"_id": "Ada", "n": 25}, {"_id": "Bob", "n": 20}]
    post.author.delete()
    assert Post.objects.count() == 5


def test_updates_change_the_stored_documents() -> None:
    assert Post.objects(title="t1").update(inc__views=100, push__comments=Comment(text="z")) == 1
    assert Post.objects(comments__text="z").update_one(set__comments__S__votes=9) == 1
    post = Post.objects.first()
    assert (post.views, post.comments[1].votes) == (101, 9)
    assert Post.objects(title="t1").modify(new=True, pull__comments__text="z").comments.count() == 1
    assert Author.objects(name="Cy").upsert_one(set__tags=["n"]).tags == ["n"]
    post.title = "new"
    post.comments[0].text = "changed"
    assert post.save().reload().comments[0].text == "changed"


def test_declared_indexes_are_made_and_enforced() -> None:
    with pytest.raises(me.NotUniqueError):
        Author(name="Ada").save()
    assert Post.compare_indexes() == {"missing": [], "extra": []}
    assert sorted(Author._get_collection().index_information()) == ["_id_", "name_1", "tags_1"]


def test_query_counter_counts_two_queries_for_select_related() -> None:
    with query_counter() as count:
        assert count == 0
        assert [post.author.name for post in Post.objects.select_related()][:2] == ["Ada", "Bob"]
        assert count == 2


def test_a_file_field_gives_back_its_bytes() -> None:
    post = Post.objects.first()
    post.file.put(b"abc" * 200_000, filename="x")
    post.save()
    assert Post.objects.first().file.read() == b"abc" * 200_000
