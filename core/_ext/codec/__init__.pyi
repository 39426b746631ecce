from .document import *
from .key_tuple import *
from .key_values import *
from .keys import *
from .numeric import *
from .objects import *
from .record import *
from .scalars import *
