"""`rs3gw setup`. It runs before there are settings, so it does not load Django."""
