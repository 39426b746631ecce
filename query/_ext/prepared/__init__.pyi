from .changes import *
from .statements import *
