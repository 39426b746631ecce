from .commit_queues import *
from .framing import *
from .leases import *
from .log_positions import *
from .sockets import *
from .tasks import *
