"""The definitions of the functions of dates, documents and texts that statements call for each value."""
include "dates.pyx"
include "documents.pyx"
include "texts.pyx"
