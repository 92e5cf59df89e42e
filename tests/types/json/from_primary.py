"""Runs requests as those of a primary or an AOF."""

from unittest.mock import patch


def as_from_a_primary(kv):
    def obey(*words):
        with patch.object(type(kv.engine.context), "applying_stream", True):
            return kv(*words)

    return obey
