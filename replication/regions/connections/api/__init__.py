"""REST API of remote regions and pairing."""
