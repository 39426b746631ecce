from .buffers import *
from .graphql_text import *
from .input_reader import *
from .json_writer import *
