from .field_reader import *
from .field_writer import *
