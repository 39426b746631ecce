"""The index of vectors over a field of documents, behind Atlas's vector search indexes.

Its entries are those of USING hnsw over document_vector() of the field, which its options `path`, `dimensions` and
`distance` describe. Only the document frontend searches it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.indexes.documents import LABELS, check_search_index
from phantomdb.query.indexes.method import Part, expression_of
from phantomdb.query.indexes.operator_classes import classes_of
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.library.indexes.vectors.classes import STRUCTURE
from phantomdb.query.library.indexes.vectors.method import Vectors
from phantomdb.query.library.types.vectors.data_types import Vector
from phantomdb.query.library.types.vectors.documents import NAME
from phantomdb.query.plans import plan
from phantomdb.query.values import INT, TEXT

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Index, Table


class DocumentVectors(Vectors):
    name, option_names = "document_vectors", LABELS | {"path", "dimensions", "distance"}

    def check(self, index: Index, table: Table) -> None:
        check_search_index(index, table)
        try:
            self.parts(index, table)
        except (KeyError, ValueError):
            raise InvalidParameterValue(
                f'access method "{self.name}" needs a path, a number of dimensions, and the distance l2, ip or cosine'
            ) from None

    def parts(self, index: Index, table: Table) -> list[Part]:
        options = dict(index.options)
        fields, dimensions = expression_of(index.columns[0], table), int(options["dimensions"])
        arguments = fields, plan.Literal(TEXT, options["path"]), plan.Literal(INT, dimensions)
        vector = plan.Call(Vector.declare([dimensions]), NAME, arguments)
        return [Part(vector, classes_of(STRUCTURE)[f"vector_{options['distance']}_ops"])]


register_index_method(DocumentVectors())
