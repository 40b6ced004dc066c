"""Recovers from a wall clock that was ahead, and has been set back.

Changes that were stamped in the future would win against all newer changes. `clock_recovery`
notices the correction, and `stored_timestamps` and `stored_dates` then correct the stored times.
"""
