"""Rotates a signing key as the manual says, and verifies a call after each step.

The arguments are the URL of an agent, its directory of secrets, and the page of the manual.
"""

import subprocess
import sys
from pathlib import Path

import httpx
from receiver import Receiver
from standardwebhooks import Webhook, WebhookVerificationError

api = httpx.Client(base_url=sys.argv[1])
secrets = Path(sys.argv[2])
receiver = Receiver()


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], cwd=secrets, check=True)


def accepted_by(*keys: str) -> list[bool]:
    """Sends a call, and says for each of the keys whether a receiver with it accepts that."""
    api.post("/v1/jobs/signed/run").raise_for_status()
    headers, body = receiver.next_call()
    verdicts = []
    for key in keys:
        try:
            verdicts.append(Webhook(key.strip()).verify(body, headers) == {"order": 1042})
        except WebhookVerificationError:
            verdicts.append(False)
    return verdicts


section = Path(sys.argv[3]).read_text().split("### Sign a request")[1].split("\n## ")[0]
make, add, remove = [block.removeprefix("sh") for block in section.split("```")[1::2]]
request = {"method": "POST", "url": receiver.url, "body": '{"order": 1042}'}
job = {
    "name": "signed",
    "schedule": "@manually",
    "executor": "http",
    "executor_config": request,
    "secrets": {"shop-key": "env:WEBHOOK_SIGNING_KEY"},
}
secrets.mkdir(mode=0o700, exist_ok=True)
api.post("/v1/jobs", json=job).raise_for_status()

# base64 wraps the longer key.
for key_bytes in ["32", "64"]:
    shell(make.replace("32", key_bytes))
    old = (secrets / "shop-key").read_text()
    assert accepted_by(old) == [True]
    shell(add.replace("32", key_bytes))
    new = (secrets / "new-key").read_text()
    assert accepted_by(old, new) == [True, True]
    shell(remove)
    assert accepted_by(old, new) == [False, True]
