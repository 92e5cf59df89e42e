"""Count-min sketches: ``CMS.*``."""
