"""An invitation that several people use at once, at different nodes."""

from concurrent.futures import ThreadPoolExecutor

import requests

PASSWORD = "chosen by the new member"


def test_one_person_gets_in_and_a_reset_ends_their_token_at_once(pair):
    first, urls = pair.nodes[0], [f"{node['s3_url']}/api" for node in pair.nodes]
    pair.api(first, "POST", "/api/teams/", {"account": "blue"})
    code = pair.api(first, "POST", "/api/teams/blue/invitations", {"role": "owner"})["code"]

    def sign_up(number):
        body = {"code": code, "username": f"p{number}", "password": PASSWORD}
        return requests.post(f"{urls[number % 2]}/invitations/sign-up", json=body, timeout=90)

    with ThreadPoolExecutor(6) as pool:
        answers = [one.status_code for one in pool.map(sign_up, range(6))]
    assert sorted(answers) == [201] + [404] * 5

    name = f"p{answers.index(201)}"
    token = requests.post(f"{urls[1]}/tokens/", auth=(name, PASSWORD), timeout=90).json()["token"]

    def statuses():
        headers = {"Authorization": f"Token {token}"}
        return {requests.get(f"{u}/teams/", headers=headers, timeout=90).status_code for u in urls}

    assert statuses() == {200}
    pair.api(first, "PATCH", f"/api/people/{name}/", {"password": "reset by an admin"})
    assert statuses() == {401}
