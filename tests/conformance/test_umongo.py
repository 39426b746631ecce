"""umongo, a mapper whose documents are Marshmallow's schemas, does its ordinary work on PhantomDB."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from marshmallow import ValidationError
from umongo import Document, EmbeddedDocument, fields, validate
from umongo.frameworks import PyMongoInstance

import phantomdb

pytestmark = pytest.mark.slow


def test_umongo_saves_and_finds_documents(tmp_path: Path) -> None:
    with phantomdb.MongoClient(tmp_path / "shop") as client:
        instance = PyMongoInstance(client.shop)

        @instance.register
        class Address(EmbeddedDocument):
            city = fields.StrField()

        @instance.register
        class User(Document):
            email = fields.EmailField(required=True, unique=True)
            age = fields.IntField(validate=validate.Range(min=0))
            address = fields.EmbeddedField(Address)
            friends = fields.ListField(fields.ReferenceField("User"))

            class Meta:
                indexes = ("-age",)

        user: Any = User
        user.ensure_indexes()
        ada = user(email="ada@example.org", age=3, address=Address(city="London"))
        ada.commit()
        bob = user(email="bob@example.org", age=4, friends=[ada])
        bob.commit()
        assert bob.friends[0].fetch().address.city == "London"
        with pytest.raises(ValidationError, match="unique"):
            user(email="ada@example.org").commit()
        ada.age = 9
        ada.commit()
        assert [found.email for found in user.find({"age": {"$gt": 3}}).sort("age")] == [bob.email, ada.email]
        ada.delete()
        assert user.count_documents() == 1
