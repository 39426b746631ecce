"""Delays each new thread, or the thread that has started it. Python imports this file at its start, if it finds it."""


def _install() -> None:
    import os
    import threading
    from time import sleep

    start = threading.Thread.start

    def delay_s() -> float:
        """Mostly nothing or milliseconds, and up to 0.2 s. `random` is left alone, since tests seed it."""
        return 0.2 * (os.urandom(1)[0] / 255) ** 6

    def start_with_delays(thread: threading.Thread) -> None:
        run = thread.run

        def run_late() -> None:
            del thread.run  # or the thread would be in a cycle of references
            sleep(delay_s())
            run()

        thread.run = run_late
        start(thread)
        sleep(delay_s() / 4)

    threading.Thread.start = start_with_delays


_install()
