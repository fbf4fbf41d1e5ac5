"""A mail relay that needs STARTTLS and a password: relay.py HOST PORT CERT KEY PASSWORD MAILDIR."""

import signal
import ssl
import sys
from typing import Any

from aiosmtpd.controller import Controller  # type: ignore[import-not-found]
from aiosmtpd.handlers import Mailbox  # type: ignore[import-not-found]
from aiosmtpd.smtp import AuthResult  # type: ignore[import-not-found]

host, port, cert, key, password, maildir = sys.argv[1:]


def authenticate(_server: Any, _session: Any, _envelope: Any, _mechanism: str, login: Any) -> Any:
    return AuthResult(success=login.password.decode() == password, handled=False)


context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
context.load_cert_chain(cert, key)
Controller(
    Mailbox(maildir),
    hostname=host,
    port=int(port),
    tls_context=context,
    require_starttls=True,
    authenticator=authenticate,
    auth_required=True,
).start()
signal.pause()
