"""The compiled half of the store. Every other extension stands on it, so this is where a missing build shows."""

import os

if not any(name.endswith(".so") for name in os.listdir(os.path.join(__path__[0], "support"))):
    raise ModuleNotFoundError(
        f"{__path__[0]} is not compiled, and Python prefers this source folder to an installed PhantomDB: "
        "start your program in another folder, or run `make build` in this one"
    )
