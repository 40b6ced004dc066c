"""The packs at a destination: writes, finds, reads and deletes them. It knows no node."""
