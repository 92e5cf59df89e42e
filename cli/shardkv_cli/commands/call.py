"""``shardkv-admin call``: sends a command to every node."""

from collections.abc import Sequence
from typing import Any

import click

from shardkv.declaration.redaction import redacted
from shardkv.errors import ReplyError
from shardkv.utf8 import to_bytes, to_text

from ..access import Access, access_options, json_option
from ..address import Address, address_word
from ..client import Reply, connect, each
from ..exits import PROBLEM, Failure, run
from ..render import emit, errors_as_json, show
from ..survey.asking import survey
from ..survey.reports import NodeReport


def plain(reply: Reply) -> Any:
    """A reply as a JSON value. An error becomes a marked string."""
    if isinstance(reply, ReplyError):
        return f"(error) {reply.text}"
    if isinstance(reply, bytes):
        return reply.decode("utf-8", "backslashreplace")
    return [plain(item) for item in reply] if isinstance(reply, list) else reply


def _without_secrets(words: tuple[str, ...]) -> list[str]:
    shown: Sequence[bytes] = [to_bytes(word) for word in words]
    for name in (words[0], "|".join(words[:2])):
        shown = redacted(name.lower(), shown)
    return [to_text(word) for word in shown]


@click.command("call", context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@click.option("--only", type=click.Choice(["primaries", "replicas"]), help="Send only to these nodes.")
@access_options
@json_option
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("words", nargs=-1, required=True, metavar="COMMAND...")
def call(address: Address, words: tuple[str, ...], only: str | None, access: Access, as_json: bool) -> None:
    """Send one command to every node of the cluster of HOST:PORT and show the replies.

    Options go before HOST:PORT. Exit code 1 if a node is unreachable or replies with an error.
    """

    async def go() -> list[tuple[NodeReport, Any, bool]]:
        seen = await survey(address, access)
        nodes = [node for node in seen.nodes if only is None or node.line.is_primary == (only == "primaries")]

        async def ask(node: NodeReport) -> tuple[Any, bool]:
            async with connect(node.address, access) as client:
                reply = await client.call(*words)
            return plain(reply), isinstance(reply, ReplyError)

        replies = await each(nodes, ask)
        return [
            (node, f"(failure) {reply.message}", True) if isinstance(reply, Failure) else (node, *reply)
            for node, reply in zip(nodes, replies, strict=True)
        ]

    with errors_as_json(as_json, command="call", result="failed"):
        results = run(go)
    if as_json:
        emit(
            {
                "command": "call",
                "words": _without_secrets(words),
                "replies": {str(node.address): reply for node, reply, _ in results},
            }
        )
    else:
        show(*(f"{node.address}: {reply}" for node, reply, _ in results))
    if any(wrong for _, _, wrong in results):
        raise SystemExit(PROBLEM)
