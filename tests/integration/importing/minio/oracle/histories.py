"""Drives a real MinIO through the history of a seed, and records its answers at the end."""

import random
from contextlib import contextmanager
from dataclasses import dataclass, replace

from tests.helpers.minio_server import MinioServer
from tests.integration.importing.minio.oracle import (
    bucket_steps,
    drive_steps,
    identity_steps,
    object_steps,
    questions,
    rclone_steps,
)
from tests.integration.importing.minio.oracle.answers import answer_to
from tests.integration.importing.minio.oracle.layouts import Ending, draw_layout
from tests.integration.importing.minio.oracle.minio_session import IDENTITIES, Session
from tests.integration.importing.minio.oracle.signed_requests import ANONYMOUS, Request

STEPS_PER_PERIOD = 40
STEP_WEIGHTS = {
    object_steps.put: 30,
    object_steps.put_with_encryption_context: 1,
    object_steps.copy_onto_itself: 10,
    object_steps.copy_to_another_key: 6,
    object_steps.upload_in_parts: 4,
    object_steps.delete: 7,
    object_steps.delete_version: 6,
    object_steps.change_tags: 6,
    object_steps.change_retention: 3,
    object_steps.change_legal_hold: 3,
    bucket_steps.change_versioning: 4,
    bucket_steps.change_default_encryption: 1.5,
    bucket_steps.change_default_retention: 1,
    bucket_steps.change_bucket_tags: 1,
    bucket_steps.change_lifecycle: 1,
    bucket_steps.change_bucket_policy: 2,
    identity_steps.write_policy: 0.5,
    identity_steps.add_user: 0.5,
    identity_steps.join_group: 1,
    identity_steps.add_service_account: 1,
    identity_steps.change_access: 3,
    rclone_steps.sync: 2,
}


@dataclass(frozen=True)
class Recording:
    """A stopped MinIO, and its answer to each question as pairs of the two."""

    seed: int
    session: Session
    answers: list
    users_in_disabled_groups: set

    def answer_to(self, request):
        return next(answer for question, answer in self.answers if question.request == request)

    def listed_rows(self, bucket, *, of_versions):
        """Return the rows of MinIO's listing of all keys of a bucket, or of all its versions."""
        return self.answer_to(questions.full_listing(bucket, of_versions=of_versions))["rows"]

    def has_default_encryption(self, bucket):
        return self.answer_to(Request("GET", bucket, query={"encryption": ""}))["status"] == 200

    def is_allowed_anonymously(self, request):
        """Return whether MinIO has allowed the same request without a signature."""
        return self.answer_to(replace(request, user=ANONYMOUS))["is allowed"]


@contextmanager
def recorded(seed):
    """Yield the `Recording` of a seed. MinIO's drives exist until the block ends."""
    layout = draw_layout(seed)
    with MinioServer(layout.drive_count, is_oldest=layout.is_oldest, **layout.variables) as minio:
        session = Session(minio, layout, random.Random(f"history {seed}"))
        identity_steps.create_identities(session)
        bucket_steps.create_buckets(session)
        _run_history(session)
        in_disabled_groups = identity_steps.members_of_disabled_groups(session)
        answers = _record(session)
        if layout.ending is Ending.REPLACED:
            drive_steps.replace_weak_drives(session)
        elif layout.ending in (Ending.HEALING, Ending.MISSING):
            drive_steps.replace_and_half_heal(session)
        yield Recording(seed, session, answers, in_disabled_groups)


def _run_history(session):
    """Run three periods of random steps, with accidents of drives between them."""
    rng, layout = session.rng, session.layout
    accident = rng.choice(["none", "away", "away", "emptied"]) if layout.weak_drives else "none"
    _run_period(session)
    if accident == "away":
        _restart(session, drive_steps.unplug)
    _run_period(session)
    if accident != "none":
        is_away = accident == "away"
        _restart(session, drive_steps.plug_in if is_away else drive_steps.empty_weak_drives)
        if rng.random() < 0.6:
            drive_steps.heal(session)
    if layout.ending is Ending.OUTDATED:
        _restart(session, drive_steps.unplug)
    _run_period(session)


def _run_period(session):
    steps = session.rng.choices(list(STEP_WEIGHTS), STEP_WEIGHTS.values(), k=STEPS_PER_PERIOD)
    for step in steps:
        step(session)


def _restart(session, change_drives):
    session.minio.shut_down()
    change_drives(session)
    session.start()


def _record(session):
    """Return MinIO's answers, and leave it stopped with all of its drives.

    MinIO is restarted first, so that it answers from its drives and not from its caches. Drives
    that may be outdated are away meanwhile: while drives disagree, MinIO's listings depend on which
    of them answer first, and its reads would heal what the takeover is meant to find.
    """
    minio, root_off_by = session.minio, session.layout.root_off_by
    if root_off_by == "setting":
        session.mc(IDENTITIES, "admin config set old api root_access=off")
    elif root_off_by == "variable":
        minio.set_variable("MINIO_API_ROOT_ACCESS", "off")
        session.note(IDENTITIES, "MINIO_API_ROOT_ACCESS=off")
    minio.shut_down()
    drive_steps.plug_in(session), drive_steps.unplug(session)
    session.start()
    answers = [(one, _minios_answer(session, one)) for one in questions.draw_questions(session)]
    minio.shut_down()
    drive_steps.plug_in(session)
    return answers


def _minios_answer(session, question):
    """Ask for a listing in one page: the oldest release repeats versions from page to page."""
    if question.kind is questions.Kind.LISTING:
        query = {name: text for name, text in question.request.query.items() if name != "max-keys"}
        question = replace(question, request=replace(question.request, query=query))
    return answer_to(question, session.ask)
