from .backend_runs import *
from .session_fields import *
from .statement_statistics import *
