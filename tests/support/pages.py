"""How tests find the examples in the pages of the manual."""

import re

PYTHON_BLOCK = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
