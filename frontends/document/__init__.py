"""The document frontend: what MongoDB's filters, updates, projections, pipelines and validators mean.

Pure functions from documents to documents; collections stand on them. Its modules import PyMongo's `bson`,
whose classes documents hold. docs/data/documents.md says what is there.
"""
