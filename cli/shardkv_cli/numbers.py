"""Numeric option types."""

from math import isnan
from typing import Any

import click


class FloatRange(click.FloatRange):
    """Click's FloatRange, but rejecting "nan", which passes every range check."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """See click. Also rejects NaN."""
        number = super().convert(value, param, ctx)
        if isnan(number):
            self.fail(f"{value!r} is not a number.", param, ctx)
        return number
