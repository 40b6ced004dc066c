"""Pure parts of bucket notifications."""
