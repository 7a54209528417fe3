"""Makes and verifies the golden data of a release. See README.md.

  fixture.py make BINARY OUT       data of single processes and of a cluster, and a backup repository; needs minio in PATH
  fixture.py verify BINARY DATA    opens a copy of DATA with BINARY, compares everything, and writes on

Every store has all that the fixture of 599c349 stores, here in the rows of format level 19, and the
features that this release added.
"""
import contextlib, importlib.util, json, os, subprocess, sys, tempfile, urllib.error, urllib.request
from collections.abc import Iterator
from typing import Any

from s3lite import S3

spec = importlib.util.spec_from_file_location("previous", os.path.join(os.path.dirname(__file__), "..", "599c349", "fixture.py"))
assert spec and spec.loader
previous: Any = importlib.util.module_from_spec(spec)
spec.loader.exec_module(previous)
base, put = previous.base, previous.put
body, configure, same, told, until = base.body, base.configure, base.same, base.told, base.until

Server = Any  # base.Server
Values = dict[str, Any]

base.S3_PORT = int(os.environ.get("FIXTURE_S3_PORT", "27400"))
base.REST_PORT = int(os.environ.get("FIXTURE_REST_PORT", "27401"))
base.SECRET = "a-secret-of-the-cluster-of-the-fixture-e603bd8"
MINIO = "127.0.0.8"
PASSPHRASE = "the passphrase of the fixture's repository"
USER_PASSWORD = 4711081547110815  # a number, because Server.cli sends its input as JSON

@contextlib.contextmanager
def minio_with_bucket(folder: str, bucket: str) -> Iterator[S3]:
    """Runs MinIO on a new data folder."""
    address = f"{MINIO}:{base.S3_PORT}"
    client = S3(address, base.ROOT, base.PASSWORD)
    def created() -> bool:
        try:
            return client.call("PUT", bucket).status == 200
        except OSError:
            return False
    with tempfile.TemporaryDirectory() as home:
        env = base.env(HOME=home, MINIO_ROOT_USER=base.ROOT, MINIO_ROOT_PASSWORD=base.PASSWORD, MINIO_UPDATE="off", MINIO_BROWSER="off")
        with subprocess.Popen(["minio", "server", "--quiet", "--address", address, folder], env=env) as minio:
            try:
                until("MinIO", created)
                yield client
            finally:
                minio.terminate()

def import_versions(s: Server) -> None:
    """Imports a data folder of MinIO, whose versions keep their UUIDs, times and ETags."""
    with tempfile.TemporaryDirectory() as folder:
        with minio_with_bucket(folder, "imported") as client:
            client.must("PUT", "imported", "o", body=b"the null version")
            configure(client, "imported", "versioning", "VersioningConfiguration", {"Status": "Enabled"})
            for key, size in ("o", 100), ("o", 9000), ("marked", 10):
                client.must("PUT", "imported", key, body=body(key, size))
            client.must("DELETE", "imported", "marked")
        s.cli("import", "--from", folder, "--versions")

def fill_additions(s: Server) -> None:
    """Stores what levels 15 to 19 added, except for the users of an LDAP directory."""
    c = s.root
    for bucket in "configured", "converted":
        c.must("PUT", bucket)
    # A history with shared data, with a change of the configuration, and without a purged key.
    put(s, "configured", "purged", 9000)
    c.must("DELETE", "configured", "purged")
    s.cli("undo", "purge", "configured/purged", "--exact", "--yes")
    put(s, "configured", "shared", 9000)
    c.must("PUT", "configured", "copy", headers={"x-amz-copy-source": "/configured/shared"})
    configure(c, "configured", "tagging", "Tagging", {"TagSet": {"Tag": {"Key": "made", "Value": "first"}}})
    s.cli("snapshot", "add", "configured", "first")
    configure(c, "configured", "tagging", "Tagging", {"TagSet": {"Tag": {"Key": "made", "Value": "second"}}})
    for key in "shared", "copy":
        c.must("DELETE", "configured", key)
    s.cli("user", "add", "carol")
    s.cli("user", "password", "set", "carol", stdin=USER_PASSWORD)
    put(s, "converted", "o", 300_001)
    s.cli("storage", "set", "converted", "--code", "replicas")
    s.cli("convert", "start", "converted", "--no-backup", "--yes", "--wait")
    import_versions(s)

def sign_in(s: Server, password: str) -> int:
    form = json.dumps({"user": "carol", "password": password}).encode()
    headers = {"Content-Type": "application/json", "X-Minikv-Proof": "0" * 43}
    try:
        return urllib.request.urlopen(urllib.request.Request(f"http://{s.rest}/console/session", form, headers), timeout=60).status
    except urllib.error.HTTPError as refusal:
        return refusal.code

def state_of_additions(s: Server) -> Values:
    same("sign-in with the password and with another", [200, 401], [sign_in(s, str(USER_PASSWORD)), sign_in(s, "another")])
    alias = "configured--first-s3alias"
    return {"past tags": told(s.root.call("GET", alias, query={"tagging": ""})),
            "past copy": told(s.root.call("GET", alias, "copy"), False),
            "login profile": s.iam("GetLoginProfile", UserName="carol")}

def fill(s: Server, name: str, remote: Server) -> Values:
    known = previous.fill(s, name, remote)
    fill_additions(s)
    return known

def state(s: Server, known: Values) -> Values:
    return previous.state(s, known) | state_of_additions(s) | {"converted": s.cli("storage", "stat", "converted", "o")}

def start_with_repository(binary: str, work: str, name: str, disks: int, *more: str) -> Server:
    flags = ["--backup.to", os.path.join(work, "repository"), "--backup.password-file", os.path.join(work, "passphrase"), *more]
    for number in range(2, disks + 1):
        flags += ["--data", os.path.join(work, f"{name}-{number}")]
    return base.Server(binary, os.path.join(work, name), extra=flags).ready()

def make_repository(binary: str, out: str) -> Values:
    """Makes two backups of a store on four disks. It has no large objects, because encrypted files do not pack."""
    with open(os.path.join(out, "passphrase"), "w", opener=lambda path, flags: os.open(path, flags, 0o600)) as f:
        f.write(PASSPHRASE)
    os.mkdir(os.path.join(out, "repository"))
    s = start_with_repository(binary, out, "backed-up", 4)
    known = base.fill(s, False)
    for step in "copy", "end":  # the backup of a bucket with an origin is incomplete
        s.cli("origin", step, "moving")
    put(s, "plain", "coded", 140_000)
    s.cli("repo", "init")
    s.cli("repo", "backup")
    fill_additions(s)
    known["state"] = base.state(s, known) | state_of_additions(s)
    s.cli("repo", "backup")
    s.stop()
    return {"repository": known}

def verify_repository(binary: str, work: str, manifest: Values) -> None:
    """Restores the release's backup onto one disk. Then the release's store adds a backup, which is restored too."""
    known = manifest["repository"]
    def run(*args: str) -> None:
        flags = ["--repo", os.path.join(work, "repository"), "--password-file", os.path.join(work, "passphrase")]
        r = subprocess.run([binary, *args, *flags], capture_output=True, text=True, env=base.env())
        if r.returncode:
            raise SystemExit(f"FAIL minikv {' '.join(args)}: {r.returncode} {r.stderr}")
    def restore(name: str) -> Server:
        run("repo", "verify", "--deep")
        run("restore", "--data", os.path.join(work, name))
        s = base.Server(binary, os.path.join(work, name)).ready()
        same(name, known["state"], base.state(s, known) | state_of_additions(s))
        s.cli("verify", "--deep")
        return s
    restore("from-repository").stop()
    s = start_with_repository(binary, work, "backed-up", 4)
    put(s, "logs", "later", 9000)  # the state leaves this bucket out
    s.cli("repo", "backup")
    s.stop()
    s = restore("from-continued-repository")
    same("the object of the added backup", True, s.root.call("GET", "logs", "later").body == body("later", 9000))
    s.stop()

if __name__ == "__main__":
    binary, path = map(os.path.abspath, sys.argv[2:])
    if sys.argv[1] == "make":
        previous.make(binary, path, fill=fill, state=state, more=make_repository)
    else:
        previous.verify(binary, path, state=state, more=verify_repository)
