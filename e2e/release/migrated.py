"""Checks that the store of an earlier release has been migrated, and ends like a new one."""
import json
import os
import subprocess
import time
from typing import Any

FLOOR = 24
COUNTING_SECONDS = 60


def differences_after_migration(binary: str, rest: str, access_key: str, secret_key: str) -> list[str]:
    env = {"PATH": os.environ["PATH"], "MINIKV_ENDPOINT": "http://" + rest, "MINIKV_ACCESS_KEY": access_key, "MINIKV_SECRET_KEY": secret_key}

    def run(*args: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([binary, *args, "--json"], capture_output=True, text=True, env=env)

    def ask(*args: str) -> Any:
        return json.loads(run(*args).stdout.splitlines()[-1])

    end = time.time() + COUNTING_SECONDS
    while any(bucket.get("Counting") for bucket in ask("usage", "--all")["Buckets"]):
        if time.time() > end:
            return ["the usage is still being counted"]
        time.sleep(0.2)

    differences = []
    status = ask("status")
    if status["level"] != FLOOR:
        differences.append(f"the format level is {status['level']}")
    counted = sum(bucket["Objects"] for bucket in ask("usage", "--all")["Buckets"])
    if counted != status["counts"]["objects"]:
        differences.append(f"the buckets count {counted} objects, and the store {status['counts']}")
    # This also compares the totals of the metadata with its rows.
    if (verified := run("verify", "--deep")).returncode:
        differences.append("verify --deep: " + verified.stdout[-500:] + verified.stderr[-500:])
    return differences
