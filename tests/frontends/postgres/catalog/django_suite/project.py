"""A Django project in one file: migrations, the admin's pages, inspectdb and dumpdata. The argument is the port."""

import io
import sys

import django
from django.conf import settings
from django.core.management import call_command

settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "main",
            "USER": "django",
            "HOST": "127.0.0.1",
            "PORT": sys.argv[1],
        }
    },
    INSTALLED_APPS=[f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "messages")],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "APP_DIRS": True,
            "OPTIONS": {
                "context_processors": [
                    "django.template.context_processors.request",
                    "django.contrib.auth.context_processors.auth",
                    "django.contrib.messages.context_processors.messages",
                ]
            },
        }
    ],
    PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="tests",
    ALLOWED_HOSTS=["testserver"],
    STATIC_URL="/static/",
)
django.setup()
urlpatterns = []


def output_of(*command: str) -> str:
    call_command(*command, stdout=(text := io.StringIO()))
    return text.getvalue()


def main() -> None:
    from django.contrib import admin
    from django.contrib.auth.models import Group, Permission, User
    from django.test import Client
    from django.urls import path

    urlpatterns.append(path("admin/", admin.site.urls))
    output_of("migrate")
    user, client = User.objects.create_superuser("ann", password="secret"), Client()
    assert client.post("/admin/login/", {"username": "ann", "password": "secret"}).status_code == 302
    for page in ("", "auth/user/?q=an", f"auth/user/{user.pk}/change/", "auth/group/add/"):
        assert client.get(f"/admin/{page}").status_code == 200, page
    permission = Permission.objects.get(codename="view_user")
    assert client.post("/admin/auth/group/add/", {"name": "staff", "permissions": [permission.pk]}).status_code == 302
    assert Group.objects.get().permissions.get() == permission
    assert "unique_together = (('group', 'permission'),)" in output_of("inspectdb", "auth_group_permissions")
    assert '"name": "staff"' in output_of("dumpdata", "auth.group")
    output_of("flush", "--no-input")
    output_of("migrate", "auth", "zero")
    assert "[ ] 0001_initial" in output_of("showmigrations", "auth")


if __name__ == "__main__":
    main()
