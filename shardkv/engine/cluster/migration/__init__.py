"""What the engine does with the keys of slots that arrive or leave."""
