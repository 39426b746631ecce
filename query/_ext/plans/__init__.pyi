from .gathering import *
from .walks import *
