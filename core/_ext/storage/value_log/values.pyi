"""Value log: where large values live. Nothing public; see file.pyx and probes.value_log."""
