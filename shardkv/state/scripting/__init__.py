"""Scripts and functions at work: their calls, time limits, the debugger."""
