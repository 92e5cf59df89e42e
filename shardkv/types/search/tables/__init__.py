"""Tables with an entry for each document or term. None of them is ever copied as a whole when it grows."""
