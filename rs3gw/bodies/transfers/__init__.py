"""Moves bodies between nodes, for lanes, first copies, repairs and nodes that join or leave."""
