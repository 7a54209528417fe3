"""Makes and verifies the golden data of a release. See README.md.

  fixture.py make BINARY OUT       data of single processes and of a cluster, a backup repository and a move; needs minio in PATH
  fixture.py verify BINARY DATA    opens a copy of DATA with BINARY, compares everything, and writes on

Every store has all that the fixture of e603bd8 stores, here in the rows of format level 22, and the
features that this release added.
"""
import glob, importlib.util, json, os, signal, subprocess, sys, time
from pathlib import Path
from typing import Any

from s3lite import S3

spec = importlib.util.spec_from_file_location("previous", os.path.join(os.path.dirname(__file__), "..", "e603bd8", "fixture.py"))
assert spec and spec.loader
previous: Any = importlib.util.module_from_spec(spec)
spec.loader.exec_module(previous)
stores, base, put = previous.previous, previous.base, previous.put
body, same, told, until = base.body, base.same, base.told, base.until

Server = Any  # base.Server
Values = dict[str, Any]

base.S3_PORT = int(os.environ.get("FIXTURE_S3_PORT", "28400"))
base.REST_PORT = int(os.environ.get("FIXTURE_REST_PORT", "28401"))
base.SECRET = "a-secret-of-the-cluster-of-the-fixture-09fae68"
base.COMMON.append("--iceberg")

SCHEMA = {"type": "struct", "schema-id": 0, "fields": [{"id": 1, "name": "id", "type": "long", "required": False}]}
TABLES, VIEWS = "namespaces/sales/tables", "namespaces/sales/views"

def catalog(s: Server, method: str, route: str, request: Values | None = None, **query: str) -> Any:
    text = json.dumps(request).encode() if request else b""
    return json.loads(s.root.must(method, "_iceberg", "v1/lake/" + route, query=query, body=text).body or "null")

def append(s: Server, table: str, number: int) -> None:
    """Commits a snapshot. The catalog reads no manifests, so any file can stand for one."""
    manifests = catalog(s, "GET", f"{TABLES}/{table}")["metadata"]["location"] + f"/metadata/snap-{number}.avro"
    put(s, "lake", manifests.removeprefix("s3://lake/"), 100)
    snapshot = {"snapshot-id": number, "sequence-number": number, "timestamp-ms": int(time.time() * 1000), "schema-id": 0,
                "manifest-list": manifests, "summary": {"operation": "append"}}
    catalog(s, "POST", f"{TABLES}/{table}", {"updates": [
        {"action": "add-snapshot", "snapshot": snapshot},
        {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": number}]})

def fill_catalog(s: Server) -> None:
    s.root.must("PUT", "lake")
    for levels in ["sales"], ["sales", "eu"]:
        catalog(s, "POST", "namespaces", {"namespace": levels, "properties": {"owner": "ann"}})
    for version, name in enumerate(["a b", "draft", "a+b"], 1):
        catalog(s, "POST", TABLES, {"name": name, "schema": SCHEMA, "properties": {"format-version": str(version)}})
    append(s, "draft", 1)
    catalog(s, "POST", "tables/rename", {"source": {"namespace": ["sales"], "name": "draft"},
                                         "destination": {"namespace": ["sales"], "name": "orders"}})
    catalog(s, "POST", VIEWS, {"name": "recent", "schema": SCHEMA, "view-version": {
        "version-id": 1, "schema-id": 0, "timestamp-ms": 1, "summary": {}, "default-namespace": [],
        "representations": [{"type": "sql", "sql": "select 1", "dialect": "spark"}]}})

def fill(s: Server, name: str, remote: Server) -> Values:
    known = previous.fill(s, name, remote)
    fill_catalog(s)
    s.root.must("PUT", "slashes")
    s.cli("bucket", "slashes", "--leading-slashes", "drop")
    put(s, "slashes", "/o", 10)
    # A batch that has only plain puts of small objects is packed.
    s.http("POST", "/batch", json.dumps([{"op": "put", "key": f"packed/{size}", "value": "v" * size} for size in (0, 1, 300)]).encode())
    return known

def state(s: Server, known: Values) -> Values:
    routes = ["namespaces", "namespaces/sales\x1feu", TABLES, VIEWS, VIEWS + "/recent"]
    routes += [f"{TABLES}/{name}" for name in ("orders", "a b", "a+b")]
    return previous.state(s, known) | {"catalog": {route: catalog(s, "GET", route) for route in routes},
                                       "leading slash": told(s.root.call("GET", "slashes", "/o"), False)}

def verify_catalog_changes(binary: str, work: str) -> None:
    s, = stores.start(binary, work, "single")
    append(s, "orders", 2)
    table = catalog(s, "GET", TABLES + "/orders")["metadata"]
    same("snapshots after a commit", [1, 2], [snapshot["snapshot-id"] for snapshot in table["snapshots"]])
    catalog(s, "DELETE", TABLES + "/orders", purgeRequested="true")
    listing = told(s.root.call("GET", "lake", query={"prefix": table["location"].removeprefix("s3://lake/")}))
    same("files after a purge", None, listing.get("Contents"))
    s.stop()

LARGE_KEYS, LARGE_BYTES = [f"large/{i}" for i in range(12)], 2 << 20
PUNCHED = LARGE_KEYS[1:6:4]  # too few for a compaction, which would remove the holes

def start_with_holes(binary: str, work: str) -> Server:
    flags = ["--soft-delete.period=off", "--queue.delay=1s", "--collect.interval=1s"]
    return base.Server(binary, os.path.join(work, "holes"), extra=flags).ready()

def make_holes(binary: str, out: str) -> None:
    def punched() -> bool:
        s.cli("compact", "--dead", "0.9")
        files = [path.read_bytes().rstrip(b"\0") for path in Path(s.name, "volume-1").rglob("*") if path.is_file()]
        return sum(data.count(bytes(LARGE_BYTES * 3 // 4)) for data in files) == len(PUNCHED)
    s = start_with_holes(binary, out)
    for key in LARGE_KEYS:
        put(s, "minikv", key, LARGE_BYTES)
    for key in PUNCHED:
        s.root.must("DELETE", "minikv", key)
    until("a hole for each deleted object", punched, 120)
    s.stop(signal.SIGKILL)

def intact(s: Server, bucket: str, keys: list[str], size: int) -> list[str]:
    return [key for key in keys if s.root.call("GET", bucket, key).body == body(key, size)]

def verify_holes(binary: str, work: str) -> None:
    live = [key for key in LARGE_KEYS if key not in PUNCHED]
    s = start_with_holes(binary, work)
    same("objects between holes", live, intact(s, "minikv", LARGE_KEYS, LARGE_BYTES))
    s.cli("verify", "--deep")
    s.stop()
    s.cli("volume", "verify", os.path.join(s.name, "volume-1"))
    s = start_with_holes(binary, work)
    s.cli("compact", "--dead", "0.01")
    same("objects after a compaction", live, intact(s, "minikv", LARGE_KEYS, LARGE_BYTES))
    s.stop()

def backups(s: Server) -> list[str]:
    return sorted(backup["id"] for backup in s.cli("repo", "list")["backups"])

def make_hold(binary: str, out: str) -> Values:
    s = previous.start_with_repository(binary, out, "backed-up", 4)
    held = backups(s)[0]
    s.cli("repo", "hold", held)
    s.stop()
    return {"held": held}

def verify_hold(binary: str, work: str, held: str) -> None:
    s = previous.start_with_repository(binary, work, "backed-up", 4, "--backup.keep=last=1")
    s.cli("repo", "backup")
    same("old backups with a hold", [held], backups(s)[:-1])
    s.cli("repo", "verify", "--deep", "--repo", os.path.join(work, "repository"), "--password-file", os.path.join(work, "passphrase"))
    s.cli("repo", "hold", held, "--release")
    s.cli("repo", "backup")
    same("old backups without a hold", [], backups(s)[:-1])
    s.stop()

MOVED_KEYS, MOVED_BYTES = [f"{i:03}" for i in range(200)], 9000
MOVE = {"MINIKV_TAKEOVER_MOVE": "minio-is-stopped-no-way-back"}

class MinIOServer(base.Server):
    """The binary under the name minio, with further variables."""
    def __init__(self, binary: str, folder: str, **more: str) -> None:
        self.binary, self.name = binary, folder
        self.s3, self.rest = f"{previous.MINIO}:{base.S3_PORT}", f"{previous.MINIO}:{base.REST_PORT}"
        self.root = S3(self.s3, base.ROOT, base.PASSWORD)
        self.log = open(folder + ".log", "ab")
        env = base.env(HOME=os.path.dirname(folder), MINIO_ROOT_USER=base.ROOT, MINIO_ROOT_PASSWORD=base.PASSWORD, MINIKV_REST=self.rest,
                       MINIKV_BALLAST_SIZE="0", MINIKV_VOLUME_RESERVE="1MiB", **more)
        self.p = subprocess.Popen(["minio", "server", "--address", self.s3, folder], executable=binary, env=env, stdout=self.log, stderr=self.log)
        base.running.append(self)

def keys_in(folder: str) -> int:
    return len(glob.glob("moved/*/xl.meta", root_dir=folder))

def make_move(binary: str, out: str) -> None:
    """Kills a move when some keys are only in the store, and others only in MinIO's folder."""
    folder = os.path.join(out, "move")
    with previous.minio_with_bucket(folder, "moved") as client:
        for key in MOVED_KEYS:
            client.must("PUT", "moved", key, body=body(key, MOVED_BYTES))
    s = MinIOServer(binary, folder, **MOVE)
    while s.p.poll() is None and keys_in(folder) > len(MOVED_KEYS) * 3 // 4:
        time.sleep(0.001)
    s.stop(signal.SIGKILL)
    same("the move is in progress", True, len(MOVED_KEYS) // 2 < keys_in(folder) < len(MOVED_KEYS))

def verify_move(binary: str, work: str) -> None:
    folder = os.path.join(work, "move")
    for moment in "during", "after":
        s = MinIOServer(binary, folder, **MOVE).ready()
        same(f"objects {moment} the move", MOVED_KEYS, intact(s, "moved", MOVED_KEYS, MOVED_BYTES))
        until("the end of the move", lambda: keys_in(folder) == 0 and "moved" not in json.dumps(s.cli("origin", "list")), 120)
        s.cli("verify", "--deep")
        s.stop()

def make_more(binary: str, out: str) -> Values:
    make_holes(binary, out)
    make_move(binary, out)
    return previous.make_repository(binary, out) | make_hold(binary, out)

def verify_more(binary: str, work: str, manifest: Values) -> None:
    verify_catalog_changes(binary, work)
    verify_holes(binary, work)
    verify_move(binary, work)
    previous.verify_repository(binary, work, manifest)
    verify_hold(binary, work, manifest["held"])

if __name__ == "__main__":
    binary, path = map(os.path.abspath, sys.argv[2:])
    if sys.argv[1] == "make":
        stores.make(binary, path, fill=fill, state=state, more=make_more)
    else:
        stores.verify(binary, path, state=state, more=verify_more)
