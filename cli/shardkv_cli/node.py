"""``shardkv-node``: one node, with redis-server's command line; ``shardkv-node launch`` starts several on this host."""

import gc
import os
import sys
from collections.abc import Sequence
from typing import Final

from shardkv_node.process import sigterm

from .config_files import read_files
from .platforms import NO_NODES
from .privacy import keep_private

COMPLETE: Final = "_SHARDKV_NODE_COMPLETE"  #: set by a shell that requests completion


def main(argv: Sequence[str] | None = None) -> None:
    """Entry point of ``shardkv-node``. Ends with exit code 0 after a clean stop and 1 when the node cannot start."""
    if NO_NODES:
        sys.exit(f"shardkv-node: {NO_NODES}")
    sigterm.exit_while_starting()  # before the imports, which take most of a start
    keep_private("shardkv-node")
    from shardkv_node.process.process import open_standard_streams

    from shardkv.extensions import BrokenExtension

    open_standard_streams()
    if COMPLETE in os.environ:
        from .completion import answer_shell

        answer_shell()
    words = list(sys.argv[1:] if argv is None else argv)
    try:
        if words and words[0] == "launch":
            from .launcher.launch import launch

            launch.main(words[1:], prog_name="shardkv-node launch")
            return
        gc.disable()  # imports create little garbage; the node enables it again before it serves
        sys.exit(start(words))
    except BrokenExtension as fault:
        sys.exit(f"shardkv-node: {fault}")


def start(words: Sequence[str]) -> int:
    """Run one node until shutdown and return its exit code."""
    from shardkv_node.app import StartFault, run

    from shardkv.config import ConfigFault, cmdline, fault_line

    from .node_options import help_text, version_line

    try:
        line = cmdline.parse(words)
        if line.show_version:
            print(version_line())
            return 0
        if line.show_help:
            print(help_text(topic="-".join(words[1:])), end="")
            return 0
        return run(line, read_file=read_files, read_stdin=read_stdin)
    except ConfigFault as fault:
        print(f"shardkv-node: {fault_line(fault)}", file=sys.stderr)
    except StartFault as fault:
        print(f"shardkv-node: {fault}", file=sys.stderr)
    except KeyboardInterrupt:
        return 130
    return 1


def read_stdin() -> str:
    """The text on standard input."""
    from shardkv.config.texts import read_text

    return read_text(sys.stdin.buffer.read())


if __name__ == "__main__":
    main()
