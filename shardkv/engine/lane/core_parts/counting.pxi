# Functions that count and time calls; part of core.pyx.

cdef inline double read_clock(Lane lane) except -1:
    return seconds_now() if lane.stopwatch is None else lane.stopwatch()


cdef int end_run(Lane lane) except -1:
    """Count a run of consecutive calls of one command."""
    cdef double now, microseconds
    if not lane.calls:
        return 0
    now = lane.stamp if lane.stamped else read_clock(lane)
    microseconds = (now - lane.began) * 1e6
    lane.began = lane.stamp = now
    lane.stamped = True
    count_calls(lane, lane.last, lane.calls, microseconds)
    lane.calls = 0
    return 0


cdef int count_calls(Lane lane, CommandEntry known, long calls, double microseconds) except -1:
    """Record a number of calls and their total duration."""
    cdef double each
    cdef long place
    if lane.replaying:
        return 0
    if not known.calls:
        if lane.counted == COUNTED:
            book_calls(lane)
        lane.unbooked[lane.counted] = <PyObject *>known
        lane.counted += 1
    known.calls += calls
    known.microseconds += microseconds
    if lane.tracks:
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


cdef int close_run(Lane lane) except -1:
    """End the run and update the engine's statistics."""
    end_run(lane)
    return book_calls(lane) if lane.counted else 0


cdef int book_calls(Lane lane) except -1:
    """Add the recorded calls to the engine's statistics."""
    cdef CommandEntry known
    cdef PyObject *stats
    cdef int i
    for i in range(lane.counted):
        known = <CommandEntry>lane.unbooked[i]
        stats = <PyObject *>known.stats
        field_add(stats, CALLS.calls, known.calls)
        field_set(stats, CALLS.microseconds, <double>(<object>field_get(stats, CALLS.microseconds)) + known.microseconds)
        field_add(<PyObject *>lane.stats, STATS.commands, known.calls)
        known.calls = 0
        known.microseconds = 0
    lane.counted = 0
    if lane.hits:
        field_add(<PyObject *>lane.stats, STATS.hits, lane.hits)
        lane.hits = 0
    if lane.misses:
        field_add(<PyObject *>lane.stats, STATS.misses, lane.misses)
        lane.misses = 0
    return 0


cdef inline int restart_clocks(Lane lane) except -1:
    """Read the clocks again after time has passed that the next command must not be charged with. No run is open."""
    lane.began = lane.stamp = read_clock(lane)
    lane.stamped = True
    lane.engine_now = batch_now(lane)
    return 0


cdef int take_timed(Lane lane, Turn *turn, Request *request) except -1:
    """``Lane.take`` for a slow log with a low threshold, and for the statistics by slot."""
    cdef CommandEntry known = <CommandEntry>request.known
    cdef size_t before = lane.size
    if lane.slot_counts is not None and request.key == NULL and not known.keyless:
        return FALLBACK  # its slot is not known here
    cdef double started = read_clock(lane)
    if not lane.take(request):
        return FALLBACK
    cdef double seconds = read_clock(lane) - started
    if seconds >= lane.slow:
        lane.observer.took(<object>turn.session, known.command, words_of(lane, request), seconds)
    if lane.slot_counts is not None and request.key != NULL:
        lane.slot_counts.stats.add(request.slot, seconds, request.end - request.start, lane.size - before)
    return DONE
