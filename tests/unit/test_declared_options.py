"""A declaration whose options do not fit its function fails at once."""

import pytest

from shardkv.declaration.grammar import flag, maybe
from shardkv.declaration.spec import TABLE, register


@pytest.mark.parametrize(
    ("body", "reason"),
    [(lambda ctx: 1, "no parameter 'blank'"), (lambda ctx, blank: 1, "'blank' of STREMPTY needs a default")],
)
def test_the_error_names_the_parameter(body, reason):
    body.__doc__ = "Returns 1."
    with pytest.raises(TypeError, match=reason):
        register("STREMPTY", body, (maybe(flag("BLANK")),), group="string", since="8.10.0")
    assert "strempty" not in TABLE
