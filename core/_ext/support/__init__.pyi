from .budget import *
from .giving_up import *
from .status import *
from .work_limit import *
