"""One primary and two replicas on three hosts, beside Redis with three Sentinels: writes and jobs through faults."""
