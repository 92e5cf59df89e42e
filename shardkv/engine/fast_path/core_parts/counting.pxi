# Functions that count and time calls; part of core.pyx.

cdef inline double read_clock(FastPath fast_path) except -1:
    return seconds_now() if fast_path.stopwatch is None else fast_path.stopwatch()


cdef int end_run(FastPath fast_path) except -1:
    """Count a run of consecutive calls of one command."""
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


cdef int count_calls(FastPath fast_path, CommandEntry known, long calls, double microseconds) except -1:
    """Record a number of calls and their total duration."""
    cdef double each
    cdef long place
    if fast_path.replaying:
        return 0
    if not known.calls:
        if fast_path.counted == COUNTED:
            book_calls(fast_path)
        fast_path.unbooked[fast_path.counted] = <PyObject *>known
        fast_path.counted += 1
    known.calls += calls
    known.microseconds += microseconds
    if fast_path.tracks:
        each = microseconds / calls
        place = <long>(each * STEPS_PER_MICROSECOND)
        if 0 <= place < STEPS:
            if known.fine is None:
                known.fine = known.stats.durations.prepare()
            known.fine[place] = <long long>known.fine[place] + calls
        else:
            count_long_calls(known.coarse, <long long>(each * 1000), calls)
    return 0


cdef int count_long_calls(dict coarse, long long nanoseconds, long calls) except -1:
    """The coarse part of ``Durations.add``."""
    cdef int below = 0
    nanoseconds = max(0, min(nanoseconds, LONGEST_NANOSECONDS))
    while nanoseconds >> below >> SIGNIFICANT_BITS:
        below += 1
    place = nanoseconds | (1LL << below) - 1
    coarse[place] = <long long>coarse.get(place, ZERO) + calls
    return 0


cdef int close_run(FastPath fast_path) except -1:
    """End the run and update the engine's statistics."""
    end_run(fast_path)
    return book_calls(fast_path) if fast_path.counted else 0


cdef int book_calls(FastPath fast_path) except -1:
    """Add the recorded calls to the engine's statistics."""
    cdef CommandEntry known
    cdef PyObject *stats
    cdef int i
    for i in range(fast_path.counted):
        known = <CommandEntry>fast_path.unbooked[i]
        stats = <PyObject *>known.stats
        field_add(stats, CALLS.calls, known.calls)
        field_set_float(stats, CALLS.microseconds, field_float(stats, CALLS.microseconds) + known.microseconds)
        field_add(<PyObject *>fast_path.stats, STATS.commands, known.calls)
        known.calls = 0
        known.microseconds = 0
    fast_path.counted = 0
    if fast_path.hits:
        field_add(<PyObject *>fast_path.stats, STATS.hits, fast_path.hits)
        fast_path.hits = 0
    if fast_path.misses:
        field_add(<PyObject *>fast_path.stats, STATS.misses, fast_path.misses)
        fast_path.misses = 0
    return 0


cdef inline int restart_clocks(FastPath fast_path) except -1:
    """Read the clocks again after time has passed that the next command must not be charged with. No run is open."""
    fast_path.began = fast_path.stamp = read_clock(fast_path)
    fast_path.stamped = True
    fast_path.engine_now = batch_now(fast_path)
    return 0


cdef inline long long stream_end(FastPath fast_path) except -1:
    """The replication offset once the buffered writes are propagated."""
    return <long long>fast_path.propagation.offset() + fast_path.propagation_size


cdef int take_timed(FastPath fast_path, Turn *turn, Request *request) except -1:
    """``FastPath.take`` for a slow log with a low threshold, for many arguments, and for the statistics by slot."""
    cdef CommandEntry known = <CommandEntry>request.known
    cdef size_t before = fast_path.size
    if fast_path.slot_counts is not None and request.key == NULL and not known.keyless:
        return FALLBACK  # its slot is not known here
    cdef long long offset = 0 if fast_path.slot_counts is None else stream_end(fast_path)
    cdef double started = read_clock(fast_path)
    if not fast_path.take(request):
        return FALLBACK
    cdef double seconds = read_clock(fast_path) - started
    fast_path.stale |= seconds >= EXACT
    if seconds >= fast_path.slow:
        fast_path.observer.took(<object>turn.session, known.command, words_of(fast_path, request), seconds)
    if fast_path.slot_counts is not None and request.key != NULL:
        sent = fast_path.size - before + (stream_end(fast_path) - offset) * len(fast_path.propagation.replicas)
        fast_path.slot_counts.stats.add(request.slot, seconds, request.end - request.start, sent)
    return DONE
