"""Predicts the effects of losing or removing nodes and regions."""
