"""Connected clients: sessions, access control, buffer limits and transactions."""
