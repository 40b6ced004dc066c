"""Admin pages of remote regions."""
