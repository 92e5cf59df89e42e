"""The indexes of TAG, NUMERIC and GEO fields, and the interface of all field indexes."""
