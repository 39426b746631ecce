"""Plain Python definitions of the functions in query/_ext/kernels/, against which their tests compare them."""
