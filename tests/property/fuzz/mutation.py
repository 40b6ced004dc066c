"""Inputs that are nearly right: sound ones with a few changes, which reach deeper than noise."""

import os
import random
import resource
import time
from contextlib import contextmanager

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

RUNS_NAME = "RS3GW_FUZZ_RUNS"
CPU_SECONDS_MAX = 2.0
GROWTH_KIB_MAX = 256 * 1024
# A run of CI is short and the same each time; a long one looks for something new.
IS_LONG = RUNS_NAME in os.environ
RUNS = int(os.environ.get(RUNS_NAME, "20"))
FUZZED = settings(
    max_examples=RUNS,
    derandomize=not IS_LONG,
    deadline=None,
    database=None,
    suppress_health_check=list(HealthCheck),
)
PIECES = (
    b"", b"\0", b"\n", b"\r\n", b"\xff\xfe", b"<", b">", b"&#0;", b"&lt;", b"<!DOCTYPE a>", b"]]>",
    b"-1", b"0", b"1e999", b"9" * 20, b"9" * 5000, b"NaN", b"null", b"true", b"{}", b"[]", b'""',
    b"[" * 5000, b"<a>" * 2000, b'"\\ud800"', b'"\\u0000"', "\u0663".encode(), "\ufffe".encode(),
    b"%", b"%00", b"*" * 200, b"${", b"..", b"/", b"'", b'"', b"\\", b"=", b";", b",", b":", b"T",
    b"Z", b"9999-12-31T23:59:59Z", b"0000-00-00T00:00:00Z",
)  # fmt: skip


def mutate(rng, data):
    """Return an input after up to four changes."""
    for _ in range(rng.randrange(5)):
        start = rng.randint(0, len(data))
        end = min(len(data), start + rng.choice((0, 0, 1, 1, 2, 4, 16, 200)))
        kind = rng.randrange(4)
        if kind == 0:
            new = rng.randbytes(rng.randrange(6))
        elif kind == 1:
            new = data[start:end] * 2
        else:
            new = rng.choice(PIECES)
        data = data[:start] + new + data[end:]
    return data


def mutated(data):
    """The same for Hypothesis."""
    return st.integers(0, 2**32).map(lambda seed: mutate(random.Random(seed), data))


@contextmanager
def bounded():
    """Fail when something takes long, or needs much memory."""
    cpu_seconds = time.thread_time()
    peak_kib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    yield
    assert time.thread_time() - cpu_seconds < CPU_SECONDS_MAX, "it took too long"
    growth_kib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - peak_kib
    assert growth_kib < GROWTH_KIB_MAX, "it took too much memory"
