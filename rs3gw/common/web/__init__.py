"""What the admin pages and REST operations of all packages build on."""
