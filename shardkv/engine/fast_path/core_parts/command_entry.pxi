# The fast path's entry for each command; part of core.pyx.

# The flags are compared as numbers, because operations on an enum are slow and each engine has hundreds of commands.
cdef long long READONLY = Flags.READONLY.value, MAY_REPLICATE = Flags.MAY_REPLICATE.value, DENYOOM = Flags.DENYOOM.value
cdef long long NOT_NESTED = (Flags.NOSCRIPT | Flags.BLOCKING).value


cdef class CommandEntry:
    """What the fast path knows about a command."""

    def __init__(self, command, stats):
        cdef long long flags = command.flags._value_
        self.command = command
        self.run = command.run
        self.name = command.name
        self.stats = stats
        self.coarse = stats.durations.coarse
        self.queueable = command.queueable
        self.fewest = command.fewest if command.fewest < NEVER else NEVER
        self.most = command.most if command.most < NEVER else NEVER
        self.writes = command.is_write
        self.scripted = command.runs_script
        self.keyless = not command.keys
        self.keyed = command.simple_range and command.first == 1
        self.single = self.keyed and command.last == 1
        self.traits = traits_of(command, flags, self.keyed)
        if command.simple_range:
            self.first, self.last, self.step = command.first, command.last, command.step
        self.event = None if command.module else EVENTS.get(command.name)
        self.tracked = not self.keyless and flags & READONLY != 0 and command.group != "scripting"
        # PING has another reply for a subscriber.
        self.for_subscribers = command.name in SUBSCRIBER_COMMANDS and command.name != "ping"
        self.nests = not self.keyless and not flags & NOT_NESTED
        self.handler = NULL


cdef int traits_of(command, long long flags, bint keyed) except -1:
    cdef int traits = 0
    if not keyed or flags & (READONLY | MAY_REPLICATE) != READONLY:
        traits |= NOT_A_READ
    if command.is_write or command.runs_script or flags & MAY_REPLICATE or command.name in ("exec", "ping"):
        traits |= MAY_WRITE  # PING counts, because it fails after a disk error as writes do.
    if flags & DENYOOM or command.runs_script or command.name == "exec":
        traits |= TAKES_MEMORY
    return traits


class UnknownCommand:
    """A placeholder for commands that are not in the fast path's name table."""

    name = "NULL"
    module = ""
    run = None
    fewest = most = 1 << 62
    first = last = 0
    flags = Flags(0)
    keys = ()
    is_write = runs_script = simple_range = queueable = False


cdef CommandEntry UNKNOWN = CommandEntry(UnknownCommand, CommandStats())


cdef inline object subcommand_of(CommandEntry cmd, list words):
    """The subcommand that a request names, if its container cannot have been unloaded; else None."""
    if cmd is UNKNOWN or len(words) < 2 or cmd.command.module:
        return None
    return cmd.command.subcommands.get(words[1].lower())
