"""Configuration: option declarations, config file and command line parsing, and support for CONFIG."""

from .options import Config
from .schema import ConfigFault, Line, Option, fault_line

__all__ = ["Config", "ConfigFault", "Line", "Option", "fault_line"]
