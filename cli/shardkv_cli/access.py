"""Connection settings of the tools (credentials, timeout, TLS) and their command-line options."""

import ssl
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from typing import Any, Final

import click
from click.core import ParameterSource
from shardkv_node.clients.pem import trouble, why

from .address import places_named
from .numbers import FloatRange
from .shell_commands import redis_cli_options, remember_options

HOW_TO_LOG_IN: Final = "give the password with --password or REDISCLI_AUTH, and its user with --user"


@dataclass(frozen=True, slots=True)
class Access:
    """Credentials (``user`` needs a ``password``), the reply timeout in seconds, and the TLS context, if any."""

    password: str | None = None
    user: str | None = None
    timeout: float = 5.0
    tls: ssl.SSLContext | None = None
    how_to_log_in: str = HOW_TO_LOG_IN
    option_prefix: str = "--"  #: how the options for its certificates begin
    tls_switch: str = "--tls"  #: what turns its TLS on


def access_options[R](command: Callable[..., R]) -> Callable[..., R]:
    """Adds --password, --user, --timeout and the options of TLS to a click command, which gets them as one
    ``access: Access``. Settings in a node's URL also apply."""

    @click.option(
        "-a",
        "--password",
        envvar=["REDISCLI_AUTH", "SHARDKV_PASSWORD"],
        show_envvar=True,
        metavar="TEXT",
        help="Password of the nodes. Use the environment variable to keep it out of the process list.",
    )
    @click.option("--user", envvar="SHARDKV_USER", metavar="NAME", help="User that the password belongs to.")
    @click.option(
        "--timeout",
        type=FloatRange(min=0, min_open=True),
        default=5.0,
        show_default=True,
        metavar="SECONDS",
        help="Timeout for each reply from a node, and again for each 10 MB of a request.",
    )
    @click.option(
        "--tls",
        is_flag=True,
        envvar="SHARDKV_ADMIN_TLS",
        show_envvar=True,
        help="Connect with TLS; the given ports are TLS ports.",
    )
    @_file_option("--cacert", "File with trusted CA certificates; the system's by default.")
    @_file_option("--cert", "Client certificate, if the nodes require one.")
    @_file_option("--key", "Its key.")
    @wraps(command)
    def with_access(
        *args: Any,
        password: str | None,
        user: str | None,
        timeout: float,
        tls: bool,
        cacert: str | None,
        cert: str | None,
        key: str | None,
        **options: Any,
    ) -> R:
        for place in places_named():
            tls = tls or place.tls
            if place.password is not None and not _was_given("password"):
                user, password = place.user, place.password
        context = tls_context(cacert, cert, key) if tls else None
        remember_options(
            redis_cli_options(user, cacert, cert, key, tls=tls), ["--timeout", f"{timeout:g}"] * _was_given("timeout")
        )
        return command(*args, access=Access(password or None, user, timeout, context), **options)

    return with_access


def _was_given(parameter: str) -> bool:
    """Whether an option was given on the command line. A URL there overrides the environment."""
    return click.get_current_context().get_parameter_source(parameter) is ParameterSource.COMMANDLINE


def _file_option(name: str, text: str) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    kind, variable = click.Path(exists=True, dir_okay=False), f"SHARDKV_ADMIN_{name.lstrip('-').upper()}"
    return click.option(name, type=kind, envvar=variable, show_envvar=True, metavar="FILE", help=text)


def tls_context(cacert: str | None, cert: str | None, key: str | None) -> ssl.SSLContext:
    """A TLS context from these files. Like redis-cli it verifies the CA but not the hostname, since clusters use IP
    addresses. Raises UsageError."""
    try:
        context = ssl.create_default_context(cafile=cacert)
        context.check_hostname = False
        # Python refuses a CA without a key usage, which redis-cli and the nodes accept.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    except OSError as error:
        raise click.UsageError(f"TLS: {cacert}: {why(error)}") from error
    if cert is not None:
        try:
            context.load_cert_chain(cert, key)
        except OSError as error:
            raise click.UsageError(f"TLS: {trouble(cert, key, error, password=True)}") from error
    return context


def wait_option[R](default: float, meaning: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    """Adds --wait, a positive number of seconds."""
    seconds = FloatRange(min=0, min_open=True)
    return click.option("--wait", type=seconds, default=default, show_default=True, metavar="SECONDS", help=meaning)


def json_option[R](command: Callable[..., R]) -> Callable[..., R]:
    """Adds --json, given to the command as ``as_json``."""
    return click.option("--json", "as_json", is_flag=True, help="Print one JSON document on stdout.")(command)
