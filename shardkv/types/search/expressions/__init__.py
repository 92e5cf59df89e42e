"""The expression language of APPLY and FILTER."""
