"""Compares the node's answers with MinIO's, and explains those that differ."""

import copy
from dataclasses import dataclass

from tests.integration.importing.minio.oracle.answers import answer_to
from tests.integration.importing.minio.oracle.documented_differences import DIFFERENCES
from tests.integration.importing.minio.oracle.minio_deviations import DEVIATIONS
from tests.integration.importing.minio.oracle.minio_session import DRIVES, IDENTITIES
from tests.integration.importing.minio.oracle.questions import Kind, Question
from tests.integration.importing.minio.oracle.signed_requests import send_to_node

EXPLAINED_MAX = 3
LISTED_MAX = 30


@dataclass(frozen=True)
class Mismatch:
    question: Question
    theirs: dict
    ours: dict

    @property
    def fields(self):
        """The fields that differ. Servers may refuse the same user with different error codes."""
        names = [name for name in self.theirs | self.ours if name != "code"]
        return [name for name in names if self.theirs.get(name) != self.ours.get(name)]

    def subjects(self):
        """Return the subjects of the log's entries that may have led to this mismatch."""
        request = self.question.request
        found = {DRIVES, (request.bucket, ""), (request.bucket, request.key)}
        if self.question.kind is Kind.ACCESS:
            return found | {IDENTITIES}
        rows = [row for side in self._differing("rows") for row in side or []]
        return found | {(request.bucket, row["Key"]) for row in rows[:1]}

    def _differing(self, name):
        """Return both values of a field. Of two lists, return only what the other one lacks."""
        theirs, ours = self.theirs.get(name), self.ours.get(name)
        if not (isinstance(theirs, list) and isinstance(ours, list)):
            return theirs, ours
        only = (
            [one for one in theirs if one not in ours],
            [one for one in ours if one not in theirs],
        )
        return only if any(only) else (theirs, ours)

    def __str__(self):
        lines = [str(self.question.request)]
        for name in ["status"] if "status" in self.fields else self.fields:
            theirs, ours = self._differing(name)
            lines.append(f"    {name}: MinIO {theirs!a}, the node {ours!a}")
        return "\n".join(lines)


def find_mismatches(recording, answers):
    """Ask the node the questions of these answers, and return where it answers differently."""
    found = []
    for question, answer in answers:
        theirs, ours = copy.deepcopy(answer), answer_to(question, send_to_node)
        for remove_difference in (*DEVIATIONS, *DIFFERENCES):
            remove_difference(recording, question, theirs, ours)
        if (mismatch := Mismatch(question, theirs, ours)).fields:
            found.append(mismatch)
    return found


def explain(recording, mismatches):
    """List the mismatches, the first few of them with the operations that concern their key."""
    lines = [f"{len(mismatches)} answers differ."]
    for mismatch in mismatches[:EXPLAINED_MAX]:
        subjects = mismatch.subjects()
        lines += ["", str(mismatch), "  after these operations:"]
        log = enumerate(recording.session.log)
        lines += (f"  {at:5} {entry.text}" for at, entry in log if entry.subject in subjects)
    return "\n".join([*lines, "", *map(str, mismatches[EXPLAINED_MAX:LISTED_MAX])])
