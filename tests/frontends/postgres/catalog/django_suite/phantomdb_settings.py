"""Settings for Django's own tests: its backend for PostgreSQL, and the port in PGPORT."""

import os

DATABASES = {
    alias: {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": alias,
        "USER": "django",
        "HOST": "127.0.0.1",
        "PORT": os.environ["PGPORT"],
    }
    for alias in ("default", "other")
}
SECRET_KEY = "tests"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
