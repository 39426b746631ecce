from .document_order import *
from .field_path import *
from .json_order import *
from .numerics import *
from .row_expressions import *
from .timestamps import *
from .uuids import *
