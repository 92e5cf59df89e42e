"""The query language: parsing, expansion, evaluation and scoring."""
