from .cut import *
from .reader import *
from .recovery import *
from .salvage import *
from .segments import *
from .writer import *
