"""The replies of FT.SEARCH, FT.PROFILE and FT.INFO."""
