"""What each command that changes something tells a person: one sentence and the next step."""
