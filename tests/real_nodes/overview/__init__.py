"""What real nodes report, when they fail and when they are idle."""
