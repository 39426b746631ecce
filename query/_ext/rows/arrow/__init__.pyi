from .column import *
from .json_columns import *
from .reader import *
from .writer import *
