from .intents import *
from .own_rows import *
from .read_set import *
from .runs import *
from .spilled_keys import *
from .validation import *
from .write_set import *
