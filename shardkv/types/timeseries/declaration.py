"""The declaration of the module."""

from ...module import Module
from .index import LabelIndex
from .options import SeriesOptions
from .series import Series

module = Module(
    "timeseries", version="8.12.0", category="timeseries", types=[Series], options=SeriesOptions, services=[LabelIndex]
)
