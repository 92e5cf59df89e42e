# Functions that count and time calls; part of core.pyx.

cdef inline double read_clock(FastPath fast_path) except -1:
    return seconds_now() if fast_path.stopwatch is None else fast_path.stopwatch()


cdef int end_streak(FastPath fast_path) except -1:
    """Count and time the current streak, which is a series of consecutive calls of one command."""
    cdef double now, microseconds
    if not fast_path.calls:
        return 0
    now = fast_path.stamp if fast_path.stamped else read_clock(fast_path)
    microseconds = (now - fast_path.began) * 1e6
    fast_path.began = fast_path.stamp = now
    fast_path.stamped = True
    count_calls(fast_path, fast_path.last, fast_path.calls, microseconds)
    fast_path.calls = 0
    return 0


cdef int count_calls(FastPath fast_path, CommandEntry cmd, long calls, double microseconds) except -1:
    """Record a number of calls and their total duration."""
    cdef double each
    cdef long place
    if fast_path.replaying:
        return 0
    if not cmd.calls:
        if fast_path.unflushed_count == UNFLUSHED_MOST:
            flush_calls(fast_path)
        fast_path.unflushed[fast_path.unflushed_count] = <PyObject *>cmd
        fast_path.unflushed_count += 1
    cmd.calls += calls
    cmd.microseconds += microseconds
    if fast_path.tracks:
        each = microseconds / calls
        place = <long>(each * STEPS_PER_MICROSECOND)
        if 0 <= place < STEPS:
            if cmd.fine is None:
                cmd.fine = cmd.stats.durations.prepare()
            cmd.fine[place] = <long long>cmd.fine[place] + calls
        else:
            count_long_calls(cmd.coarse, <long long>(each * 1000), calls)
    return 0


cdef int count_long_calls(dict coarse, long long nanoseconds, long calls) except -1:
    """Add calls to the histogram of long durations, as ``Durations.add`` does."""
    cdef int below = 0
    nanoseconds = max(0, min(nanoseconds, LONGEST_NANOSECONDS))
    while nanoseconds >> below >> SIGNIFICANT_BITS:
        below += 1
    place = nanoseconds | (1LL << below) - 1
    coarse[place] = <long long>coarse.get(place, ZERO) + calls
    return 0


cdef int flush_streak(FastPath fast_path) except -1:
    """End the current streak of calls, and update the engine's statistics."""
    end_streak(fast_path)
    return flush_calls(fast_path) if fast_path.unflushed_count else 0


cdef int flush_calls(FastPath fast_path) except -1:
    """Add the recorded calls to the engine's statistics."""
    cdef CommandEntry cmd
    cdef PyObject *stats
    cdef int i
    for i in range(fast_path.unflushed_count):
        cmd = <CommandEntry>fast_path.unflushed[i]
        stats = <PyObject *>cmd.stats
        field_add(stats, CALLS.calls, cmd.calls)
        field_set_float(stats, CALLS.microseconds, field_float(stats, CALLS.microseconds) + cmd.microseconds)
        field_add(<PyObject *>fast_path.stats, STATS.commands, cmd.calls)
        cmd.calls = 0
        cmd.microseconds = 0
    fast_path.unflushed_count = 0
    if fast_path.hits:
        field_add(<PyObject *>fast_path.stats, STATS.hits, fast_path.hits)
        fast_path.hits = 0
    if fast_path.misses:
        field_add(<PyObject *>fast_path.stats, STATS.misses, fast_path.misses)
        fast_path.misses = 0
    return 0


cdef inline int restart_clocks(FastPath fast_path) except -1:
    """Read the clocks again, so that the next command is not charged with the time that has passed. The current streak
    of calls must have ended."""
    fast_path.began = fast_path.stamp = read_clock(fast_path)
    fast_path.stamped = True
    fast_path.engine_now = batch_now(fast_path)
    return 0


cdef inline long long stream_end(FastPath fast_path) except -1:
    """The replication offset once the buffered writes are propagated."""
    return <long long>fast_path.propagation.offset() + fast_path.propagation_size


cdef int try_timed_handler(FastPath fast_path, Turn *turn, Request *request) except -1:
    """Try a request's handler, and time this call by itself, for the slow log and the statistics by slot."""
    cdef CommandEntry cmd = <CommandEntry>request.cmd
    cdef size_t before = fast_path.size
    if fast_path.slot_counts is not None and request.key == NULL and not cmd.keyless:
        return FALLBACK  # The request's slot is not known here.
    cdef long long offset = 0 if fast_path.slot_counts is None else stream_end(fast_path)
    cdef double started = read_clock(fast_path)
    if not fast_path.try_handler(request):
        return FALLBACK
    cdef double seconds = read_clock(fast_path) - started
    fast_path.stale |= seconds >= HANDLER_SECONDS_MOST
    if seconds >= fast_path.slow:
        fast_path.observer.record_slow_command(<object>turn.session, cmd.command, words_of(fast_path, request), seconds)
        reply_after_notices(turn)
    if fast_path.slot_counts is not None and request.key != NULL:
        sent = fast_path.size - before + (stream_end(fast_path) - offset) * len(fast_path.propagation.replicas)
        fast_path.slot_counts.stats.add(request.slot, seconds, request.end - request.start, sent)
    return DONE
