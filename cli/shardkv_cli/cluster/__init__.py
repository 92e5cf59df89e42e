"""The steps that change a running cluster, which several commands share."""
