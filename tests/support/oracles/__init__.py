"""Plain Python definitions of the kernels in query/_ext/, against which their tests compare them."""
