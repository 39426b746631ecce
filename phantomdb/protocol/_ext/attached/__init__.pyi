from .channels import *
from .engine import *
from .holders import *
from .numbers import *
from .service import *
from .sharing import *
from .views import *
