from .bm25 import *
from .postings import *
from .row_sets import *
from .text_matches import *
from .vector_centres import *
from .vector_codes import *
from .vector_search import *
from .vector_values import *
