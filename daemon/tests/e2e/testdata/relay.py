"""A mail relay that needs STARTTLS and a password: relay.py HOST PORT CERT KEY PASSWORD MAILDIR."""

import signal
import ssl
import sys

from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult

host, port, cert, key, password, maildir = sys.argv[1:]


def authenticate(_server, _session, _envelope, _mechanism, login):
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
