"""The base of the admin pages of all packages."""
