"""Monitoring data: command logs, latency events and histograms, hot keys, slot statistics and MONITOR output."""
