"""The sections of INFO."""
