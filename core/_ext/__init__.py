"""The compiled half of the store. Every other extension stands on it, so this is where a missing build shows."""

try:
    import phantomdb._cython  # type: ignore[import-not-found]  # noqa: F401
except ModuleNotFoundError:
    raise ModuleNotFoundError(
        f"the source folder of {__file__} is not compiled, and Python prefers it to an installed PhantomDB: "
        "start your program in another folder, or run `make build` in this one"
    ) from None
