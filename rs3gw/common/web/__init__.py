"""What the admin pages of all packages build on."""
