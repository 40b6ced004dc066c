"""The checklist "Ready for production?". It advises, and never changes the overview's level."""
