"""Clusters of any size in virtual time, running the real cluster machine on a network with injected faults.

``network`` is the low-level simulator that this project's tests use; ``Simulation`` is the public interface.
"""

from .simulation import Simulation, simulate

__all__ = ["Simulation", "simulate"]
