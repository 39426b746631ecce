"""Certificates for servers with TLS."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.support.needs import need


def certificate_in(folder: Path, *more: str, is_rsa: bool = False) -> tuple[Path, Path]:
    """(certificate, its key), for this machine; `more`: arguments of openssl."""
    need("openssl")
    program = shutil.which("openssl")
    certificate, key = folder / "certificate.pem", folder / "key.pem"
    subprocess.run(
        [
            program,
            "req",
            "-x509",
            "-newkey",
            *(["rsa:2048"] if is_rsa else ["ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]),
            "-days",
            "2",
            "-subj",
            "/CN=localhost",
            "-addext",
            "subjectAltName=DNS:localhost,IP:127.0.0.1",
            "-keyout",
            key,
            "-out",
            certificate,
            *(more or ["-nodes"]),
        ],
        check=True,
        capture_output=True,
    )
    return certificate, key
