"""Holds the admin's date formats, in one folder for each language, where Django looks for them."""
