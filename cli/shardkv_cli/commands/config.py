"""``shardkv-admin config``."""

from collections.abc import Sequence
from contextlib import AsyncExitStack
from typing import Final

import click

from shardkv.utf8 import to_bytes, to_text

from ..access import Access, access_options, json_option
from ..address import Address, address_word
from ..client import Client, connect, each
from ..cluster.change_options import look
from ..exits import Failure, run
from ..render import errors_as_json, finish, show
from ..shell_commands import quote
from ..survey.configuration import Shared, configuration_of, shared_of
from ..survey.reports import NodeReport

#: Each verb with its request, and the arguments that it takes.
_VERBS: Final = {
    "set": (("CONFIG", "SET"), "OPTION VALUE..."),
    "setuser": (("ACL", "SETUSER"), "USER [RULE]..."),
    "deluser": (("ACL", "DELUSER"), "USER..."),
    "loadusers": (("ACL", "LOAD"), ""),
    "forget": (("CLUSTER", "UNSHARE", "OPTION"), "OPTION..."),
    "forgetuser": (("CLUSTER", "UNSHARE", "USER"), "USER..."),
}


@click.command("config", context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@access_options
@json_option
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("words", nargs=-1, metavar="[VERB [ARGUMENT]...]")
def config(address: Address, words: tuple[str, ...], access: Access, as_json: bool) -> None:
    """Show or change the options and users that belong to the cluster of HOST:PORT.

    Every node stores them, also one that joins or returns later, and they override its files. Options of this command
    go before HOST:PORT.

    \b
    set OPTION VALUE...      as CONFIG SET
    setuser USER [RULE]...   as ACL SETUSER, starting from that node's user
    deluser USER...          as ACL DELUSER
    loadusers                as ACL LOAD, from that node's aclfile
    forget OPTION...         leave it to each node's files from its next start
    forgetuser USER...       likewise
    """
    request = _request(words[0].lower(), words[1:]) if words else None
    with errors_as_json(as_json, command="config", result="failed"):
        if request is None:
            run(lambda: _show(address, access, as_json))
            return
        lacking = run(lambda: _change(address, request, access))
    for place, reason in lacking.items():
        show(f"Warning: {place} {reason}", err=True)
    line = f"Changed, except on {len(lacking)} node(s)." if lacking else "Changed on all nodes."
    finish("config", "done", as_json, line, lacking=list(map(str, lacking)))


def _request(verb: str, arguments: Sequence[str]) -> list[bytes]:
    if verb not in _VERBS:
        raise click.UsageError(f"{verb!r} is none of {', '.join(_VERBS)}; options of config go before HOST:PORT")
    head, usage = _VERBS[verb]
    if bool(arguments) != bool(usage) or (verb == "set" and len(arguments) % 2):
        raise click.UsageError(f"{verb} takes {usage or 'no arguments'}")
    return [to_bytes(word) for word in (*head, *arguments)]


async def _require_shared(client: Client) -> Shared:
    shared = await shared_of(client)
    if shared is None:
        raise Failure(f"{client.address} refuses CLUSTER SHARED: it is no node of shardkv, or this user lacks rights")
    return shared


async def _show(address: Address, access: Access, as_json: bool) -> None:
    async with connect(address, access) as client:
        shared, found = await _require_shared(client), await configuration_of(client)
    options = {name: found.options[name] for name in shared.options if name in found.options}
    lines = [f"{name} {quote(value)}" for name, value in options.items()]
    lines += [f"user {name}" for name in shared.users] + [f"user {name} (deleted)" for name in shared.deleted_users]
    text = "\n".join(lines) or "No option or user belongs to the cluster: each node goes by its own files."
    finish(
        "config", "unchanged", as_json, text, options=options, users=shared.users, deleted_users=shared.deleted_users
    )


async def _change(address: Address, request: Sequence[bytes], access: Access) -> dict[Address, str]:
    """Returns the nodes that do not have the change, each with the reason. Connects to all of them first, since the
    change may end this user's password."""
    others = [node for node in (await look(address, access, sound=False)).nodes if node.address != address]
    async with AsyncExitStack() as stack:

        async def reach(node: NodeReport) -> Client:
            if node.failure is not None:
                raise Failure(node.failure)
            return await stack.enter_async_context(connect(node.address, access))

        async def reason(reached: Client | Failure) -> str:
            if isinstance(reached, Failure):
                return "cannot be reached, and takes the change over when it returns"
            shared = await shared_of(reached)
            if shared is None:
                return "does not say whether it has the change"
            return "" if shared.digest == digest else "does not have the change yet; see the nodes' logs"

        client, clients = await stack.enter_async_context(connect(address, access)), await each(others, reach)
        await _require_shared(client)
        await client.ask("CLUSTER", "SHARE")
        await client.ask(*map(to_text, request[:2]), *request[2:])
        try:
            digest = (await _require_shared(client)).digest
        except Failure:
            return {}  # the change has taken this user's own rights
        reasons = zip(others, await each(clients, reason), strict=True)
    return {node.address: why if isinstance(why, str) else why.message for node, why in reasons if why}
