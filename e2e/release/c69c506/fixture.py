"""Makes and verifies the golden data of a release. See README.md.

  fixture.py make BINARY OUT       data of single processes and of clusters, and a backup repository; needs minio in PATH
  fixture.py verify BINARY DATA    opens a copy of DATA with BINARY, compares everything, and writes on

The data has all that the fixture of 09fae68 stores, here in the rows of format level 24, and the
features that this release added. Further stores were left in the middle of an operator's procedure.
"""
import importlib.util, os, shutil, signal, subprocess, sys, tempfile, time
from pathlib import Path
from typing import Any

from s3lite import S3

spec = importlib.util.spec_from_file_location("previous", os.path.join(os.path.dirname(__file__), "..", "09fae68", "fixture.py"))
assert spec and spec.loader
previous: Any = importlib.util.module_from_spec(spec)
spec.loader.exec_module(previous)
stores, base, put, catalog, intact = previous.stores, previous.base, previous.put, previous.catalog, previous.intact
repository = previous.previous
body, same, told, until, status = base.body, base.same, base.told, base.until, stores.status

Server = Any  # base.Server
Values = dict[str, Any]

base.S3_PORT = int(os.environ.get("FIXTURE_S3_PORT", "29400"))
base.REST_PORT = int(os.environ.get("FIXTURE_REST_PORT", "29401"))
base.SECRET = "a-secret-of-the-cluster-of-the-fixture-c69c506"
BLOB_BYTES = 9000  # too large to be inline or staged

def start(binary: str, work: str, name: str, *flags: str, host: str = base.SINGLE) -> Server:
    return base.Server(binary, os.path.join(work, name), host, flags).ready()

def launch_node(binary: str, work: str, cluster: str, node: str, *flags: str) -> Server:
    """Starts one of the nodes a, b and c at its addresses in base.cluster, without waiting for it."""
    members = ",".join(f"{name}=127.0.0.{number + 10}:{base.REST_PORT}" for name, number in base.NODES.items())
    raft = f"127.0.0.{base.NODES[node] + 20}:{base.REST_PORT}"
    own = ["--node", node, "--zone", "rack-" + node, "--cluster", members, "--raft", raft, "--raft-advertise", raft]
    return base.Server(binary, os.path.join(work, f"{cluster}-{node}"), f"127.0.0.{base.NODES[node]}", [*own, *flags],
                       MINIKV_CLUSTER_SECRET=base.SECRET)

def start_cluster(binary: str, work: str, cluster: str, *flags: str) -> list[Server]:
    nodes = [launch_node(binary, work, cluster, node, *flags) for node in base.NODES]
    return [node.ready() for node in nodes]

def restore(binary: str, backup: str, data: str) -> None:
    ran = subprocess.run([binary, "restore", backup, "--data", data], capture_output=True, text=True, env=base.env())
    if ran.returncode:
        raise SystemExit(f"FAIL minikv restore: {ran.returncode} {ran.stderr}")

def problems(s: Server) -> list[str]:
    return [problem["code"] for problem in status(s)["problems"]]

def contents(s: Server, bucket: str) -> dict[str, int]:
    """Returns the size of each current object, or -1 if it has other bytes than put gave it."""
    keys = [entry["Key"][0] for entry in told(s.root.must("GET", bucket)).get("Contents", [])]
    bodies = {key: s.root.call("GET", bucket, key).body for key in keys}
    return {key: len(data) if data == body(key, len(data)) else -1 for key, data in bodies.items()}

def same_objects(what: str, want: dict[str, int], s: Server, bucket: str) -> None:
    """Compares lists, because same accepts further keys in a dictionary."""
    same(what, sorted(want.items()), sorted(contents(s, bucket).items()))

# ---- Iceberg tables in the directories that Trino chooses, in a namespace with its own location.

PLACED = "namespaces/placed/tables"
DIRECTORIES = {name: f"elsewhere/{name}-{digit * 32}" for name, digit in (("own", "a"), ("shared", "b"))}

def fill(s: Server, name: str, remote: Server) -> Values:
    known = previous.fill(s, name, remote)
    catalog(s, "POST", "namespaces", {"namespace": ["placed"], "properties": {"location": "s3://lake/elsewhere"}})
    for table, directory in DIRECTORIES.items():
        catalog(s, "POST", PLACED, {"name": table, "schema": previous.SCHEMA, "location": "s3://lake/" + directory})
    guest_files = {"write.data.path": f"s3://lake/{DIRECTORIES['shared']}/guest"}
    catalog(s, "POST", PLACED, {"name": "guest", "schema": previous.SCHEMA, "properties": guest_files})
    return known

def state(s: Server, known: Values) -> Values:
    routes = ["namespaces/placed", PLACED] + [f"{PLACED}/{table}" for table in ("own", "shared", "guest")]
    return previous.state(s, known) | {"placed tables": {route: catalog(s, "GET", route) for route in routes}}

def verify_purges(binary: str, work: str) -> None:
    s, = stores.start(binary, work, "single")
    for table, purged in ("own", True), ("shared", False):
        answer = s.root.call("DELETE", "_iceberg", f"v1/lake/{PLACED}/{table}", query={"purgeRequested": "true"})
        files = told(s.root.must("GET", "lake", query={"prefix": DIRECTORIES[table]})).get("Contents")
        same(f"purge of the table {table}", [204 if purged else 400, purged], [answer.status, files is None])
    s.stop()

# ---- A store that a setup file has provisioned, and that an operator has changed since.

SETUP = """\
policies:
  - name: read-photos
    document:
      Version: 2012-10-17
      Statement: [{Effect: Allow, Action: s3:GetObject, Resource: 'arn:aws:s3:::photos/*'}]
groups:
  - {name: staff, policies: [read-photos]}
users:
  - {name: bob, secret_key: a-secret-of-bob, groups: [staff]}
  - {name: app, access_key: key-of-app, secret_key: a-secret-of-app, policies: [readwrite]}
  - {name: disabled, secret_key: a-secret-of-disabled, policies: [readwrite]}
  - {name: narrowed, secret_key: a-secret-of-narrowed, groups: [staff]}
buckets:
  - {name: photos, versioned: true, tags: {team: web}, quota: 1GiB}
  - {name: public, anonymous: download, cors: [{AllowedOrigins: ['*'], AllowedMethods: [GET]}]}
  - {name: closed, anonymous: download}
  - {name: records, retention: {Mode: GOVERNANCE, Days: 30}, lifecycle: [{Filter: {Prefix: tmp/}, Expiration: {Days: 7}}]}
"""
SETUP_KEYS = {"nobody": None, "key-of-app": "a-secret-of-app"} | {user: "a-secret-of-" + user for user in ("bob", "disabled", "narrowed")}

def start_provisioned(binary: str, work: str) -> Server:
    return start(binary, work, "provisioned", "--setup", os.path.join(work, "setup.yaml"))

def provisioned_state(s: Server) -> Values:
    buckets = "photos", "public", "closed", "records"
    clients = {key: S3(s.s3, secret and key, secret) for key, secret in SETUP_KEYS.items()}
    lines = ["user list", "user show narrowed", "group show staff", "policy show read-photos", "store"]
    return {"documents": {bucket: {d: told(s.root.call("GET", bucket, query={d: ""})) for d in base.DOCUMENTS} for bucket in buckets},
            "may read": {key: [client.call("GET", bucket, "o").status for bucket in buckets] for key, client in clients.items()},
            "cli": {line: s.cli(*line.split()) for line in lines},
            "usage": s.cli("usage")["Buckets"]}

def make_provisioned(binary: str, out: str) -> Values:
    Path(out, "setup.yaml").write_text(SETUP)
    s = start_provisioned(binary, out)
    for bucket in "photos", "public", "closed":
        put(s, bucket, "o", BLOB_BYTES)
    s.cli("user", "disable", "disabled")
    s.cli("group", "leave", "staff", "narrowed")
    s.cli("quota", "set", "photos", "2GiB")
    s.root.must("DELETE", "closed", query={"policy": ""})
    s.cli("store", "--minio-access", "on", "--upload-expiry", "7d")
    s.stop()
    # The release's next start would undo some of these changes, so a copy gives its answers.
    with tempfile.TemporaryDirectory() as copy:
        subprocess.run(["cp", "-a", s.name, *Path(out).glob("*.yaml"), copy], check=True)
        s = start_provisioned(binary, copy)
        known = provisioned_state(s)
        s.stop()
    return known

def verify_provisioned(binary: str, work: str, known: Values) -> None:
    for name in "provisioned", "provisioned again":
        s = start_provisioned(binary, work)
        same(name, known, provisioned_state(s))
        s.stop()

# ---- Replication factors that were lowered: in a mirrored cluster during an outage, and by choice.

AROUND_THE_LOWERING = {"before": BLOB_BYTES, "after": BLOB_BYTES}

def launch_mirrored(binary: str, work: str, node: str) -> Server:
    roles = ["--roles", "coordinator"] if node == "c" else []
    return launch_node(binary, work, "mirrored", node, "--replication", "2", "--cluster-volumes", "2", *roles)

def factors(s: Server) -> list[int | None]:
    answer = status(s)
    return [answer["replication"], answer.get("lowered_from")]

def make_lowered(binary: str, out: str) -> None:
    a, b, witness = [s.ready() for s in [launch_mirrored(binary, out, node) for node in base.NODES]]
    put(a, "minikv", "before", BLOB_BYTES)
    b.stop(signal.SIGKILL)
    until("the outage", lambda: "no-writable-shard" in problems(a))
    a.cli("pool", "set-replication", "1", "--yes")
    until("a large write", lambda: a.root.call("PUT", "minikv", "after", body=body("after", BLOB_BYTES)).status == 200, 120)
    same("the factors after an outage", [1, 2], factors(a))
    stores.stop([a, witness])

    nodes = start_cluster(binary, out, "reduced")
    put(nodes[0], "minikv", "before", BLOB_BYTES)
    nodes[0].cli("pool", "set-replication", "2", "--yes", "--wait")
    put(nodes[0], "minikv", "after", BLOB_BYTES)
    stores.stop(nodes)

def verify_lowered(binary: str, work: str) -> None:
    a, witness = [s.ready() for s in [launch_mirrored(binary, work, node) for node in "ac"]]
    same("mirrored: the factors", [1, 2], factors(a))
    same_objects("mirrored: objects on one side", AROUND_THE_LOWERING, a, "minikv")
    b = launch_mirrored(binary, work, "b").ready()
    until("mirrored: both volumes", lambda: [volume["up"] for volume in status(b)["volumes"]] == [True, True])
    same("mirrored: the reminder", True, "replication-lowered" in problems(b))
    b.cli("pool", "set-replication", "2", "--wait")
    b.cli("verify", "--deep")
    a.stop()
    same_objects("mirrored: objects on the side that returned", AROUND_THE_LOWERING, b, "minikv")
    stores.stop([b, witness])

    nodes = start_cluster(binary, work, "reduced")
    same("reduced: the factors", [2, None], factors(nodes[0]))
    same_objects("reduced: objects", AROUND_THE_LOWERING, nodes[0], "minikv")
    nodes[0].cli("verify", "--deep")
    stores.stop(nodes)

# ---- A store that is paused after a restore, with an expired object and a blob that it does not know.

def pauses(s: Server) -> list[bool]:
    answer = status(s)
    return [answer.get("expiry_paused", False), answer.get("collection_paused", False)]

def make_paused(binary: str, out: str) -> None:
    remote = start(binary, out, "remote", host=stores.REMOTE)
    s = start(binary, out, "paused")
    s.root.must("PUT", "replicated")
    s.cli("replicate", "add", "replicated", f"http://{remote.s3}/copy-paused", "--name", "offsite", **stores.REMOTE_KEY)
    s.cli("replicate", "wait", "replicated")
    remote.stop()
    put(s, "replicated", "unsent", BLOB_BYTES)
    s.http("PUT", "/expired?ttl=5s", body("expired", BLOB_BYTES))
    s.cli("backup", os.path.join(out, "paused.backup"))
    put(s, "minikv", "after-the-backup", BLOB_BYTES)
    s.stop()
    shutil.rmtree(os.path.join(s.name, "coordinator"))
    restore(binary, os.path.join(out, "paused.backup"), s.name)
    s = start(binary, out, "paused")
    same("the pauses after a restore", [True, True], pauses(s))
    s.stop()

def verify_paused(binary: str, work: str) -> None:
    def blobs() -> int:
        return status(s)["volumes"][0]["blobs"]
    remote = start(binary, work, "remote", host=stores.REMOTE)
    s = start(binary, work, "paused", "--queue.delay=1s", "--collect.interval=1s")
    s.cli("verify", "--deep")
    same("paused: expiry and collection", [True, True], pauses(s))
    same_objects("paused: objects", {"expired": BLOB_BYTES}, s, "minikv")
    until("paused: the blob from after the backup", lambda: blobs() == 3)
    same_objects("paused: objects at the remote", {}, remote, "copy-paused")
    s.cli("resume", "--yes")
    same("resumed: expiry and collection", [False, False], pauses(s))
    until("resumed: the expiry", lambda: contents(s, "minikv") == {}, 120)
    s.cli("replicate", "resume", "replicated")
    s.cli("replicate", "wait", "replicated")
    same_objects("resumed: objects at the remote", {"unsent": BLOB_BYTES}, remote, "copy-paused")
    stores.stop([s, remote])

# ---- A cluster that was killed while it loaded a backup, which only two of its volumes had received.

def repository_flags(work: str) -> list[str]:
    return ["--backup.to", os.path.join(work, "repository"), "--backup.password-file", os.path.join(work, "passphrase")]

def start_loading(binary: str, work: str) -> list[Server]:
    return start_cluster(binary, work, "loading", *repository_flags(work))

def make_loading(binary: str, out: str) -> None:
    a, b, c = start_loading(binary, out)
    c.stop()
    c = launch_node(binary, out, "loading", "c", *repository_flags(out), "--volume.reserve", "500TiB").ready()
    until("three volumes", lambda: all(volume["up"] for volume in status(a)["volumes"]))
    try:
        outcome = a.cli("repo", "load", os.path.join(out, "loaded.backup"))
    except SystemExit as failure:
        outcome = str(failure)
    same(f"the load fails at a full volume: {outcome}", True, "is full" in outcome)
    until("blobs on two volumes", lambda: sum(volume["blobs"] > 0 for volume in status(a)["volumes"]) == 2)
    stores.stop([a, b, c], signal.SIGKILL)

def verify_loading(binary: str, work: str, known: Values) -> None:
    nodes = start_loading(binary, work)
    until("loading: all volumes", lambda: all(volume["up"] for volume in status(nodes[0])["volumes"]))
    same("loading: the status", True, "restore-unfinished" in problems(nodes[0]))
    same("loading: a write", 503, nodes[0].root.call("PUT", "new").status)
    nodes[0].cli("repo", "load", os.path.join(work, "loaded.backup"))
    stores.stop(nodes)
    for s in nodes:
        shutil.rmtree(os.path.join(s.name, "coordinator"))
    restore(binary, os.path.join(work, "loaded.backup"), nodes[0].name)
    nodes = start_loading(binary, work)
    same("loaded", known["state"], base.state(nodes[0], known) | repository.state_of_additions(nodes[0]))
    nodes[0].cli("verify", "--deep")
    stores.stop(nodes)

# ---- A primary and its standby. Each bucket had OLD at its last complete moment, and has NEW now.
# The large object and the last one are unsent. The bucket "cut" was promoted with --consistent.

PAIRED = "cut", "promoted", "resumed"
OLD = {"changed": 100, "deleted": BLOB_BYTES, "same": BLOB_BYTES}
NEW = {"changed": 200, "added": BLOB_BYTES, "same": BLOB_BYTES, "large": 16 << 20, "last": BLOB_BYTES}

def limit_bandwidth(primary: Server, bucket: str, rate: str) -> None:
    name = primary.cli("remote", "ls", bucket)["remotes"][0]["name"]
    primary.cli("remote", "set", bucket, name, "--bandwidth", rate)

def make_pair(binary: str, out: str) -> None:
    primary = start(binary, out, "primary")
    standby = start(binary, out, "standby", host=stores.REMOTE)
    arrived = {key: NEW[key] for key in ("changed", "added", "same")}
    for bucket in PAIRED:
        primary.root.must("PUT", bucket)
        standby.cli("replicate", "standby", bucket, "http://" + primary.s3, **stores.REMOTE_KEY)
        primary.cli("replicate", "primary", bucket, "http://" + standby.s3, "--enable-versioning", **stores.REMOTE_KEY)
        for key, size in OLD.items():
            put(primary, bucket, key, size)
        primary.cli("replicate", "wait", bucket)
        limit_bandwidth(primary, bucket, "64KiB")
        for key in "large", "changed", "added":
            put(primary, bucket, key, NEW[key])
        primary.root.must("DELETE", bucket, "deleted")
        until("the writes behind the large one", lambda: contents(standby, bucket) == arrived)
    standby.cli("replicate", "promote", "cut", "--consistent", "--force", "--yes")
    same_objects("objects after a cut", OLD, standby, "cut")
    standby.stop()
    for bucket in "promoted", "resumed":
        put(primary, bucket, "last", NEW["last"])
    primary.stop(signal.SIGKILL)

def verify_pair(binary: str, work: str) -> None:
    standby = start(binary, work, "standby", host=stores.REMOTE)
    same_objects("pair: objects after the release's cut", OLD, standby, "cut")
    put(standby, "cut", "new", BLOB_BYTES)
    standby.cli("replicate", "promote", "promoted", "--consistent", "--yes")
    same_objects("pair: objects after a cut", OLD, standby, "promoted")
    primary = start(binary, work, "primary")
    limit_bandwidth(primary, "resumed", "0")
    primary.cli("replicate", "wait", "resumed")
    same_objects("pair: objects after the unsent changes", NEW, standby, "resumed")
    primary.cli("replicate", "verify", "resumed", "--deep")
    stores.stop([standby, primary])

# ---- A store that minio server has created, whose key ring only MINIO_KMS_SECRET_KEY unlocks.

KMS_KEY = "key-of-the-fixture:" + base.b64(b"the 32 bytes of MinIO's KMS key.")

def start_as_minio(binary: str, work: str) -> Server:
    return previous.MinIOServer(binary, os.path.join(work, "as-minio"), MINIO_KMS_SECRET_KEY=KMS_KEY).ready()

def make_locked_ring(binary: str, out: str) -> None:
    s = start_as_minio(binary, out)
    s.root.must("PUT", "sealed")
    put(s, "sealed", "s3", 1500, base.SEALS["s3"])
    put(s, "sealed", "kms", 1500, {base.SSE: "aws:kms", base.KMS_ID: KMS_KEY.split(":")[0]})
    s.stop()

def verify_locked_ring(binary: str, work: str) -> None:
    s = start_as_minio(binary, work)
    same_objects("as minio: objects", {"s3": 1500, "kms": 1500}, s, "sealed")
    same("as minio: the access rules", True, s.cli("store")["minio_access"])
    s.stop()
    same("as minio: key files", [], [str(path) for path in Path(s.name).rglob("ring.key")])

def make_more(binary: str, out: str) -> Values:
    known = previous.make_more(binary, out)
    for make in make_lowered, make_paused, make_loading, make_pair, make_locked_ring:
        make(binary, out)
    return known | {"provisioned": make_provisioned(binary, out)}

def verify_more(binary: str, work: str, manifest: Values) -> None:
    verify_loading(binary, work, manifest["repository"])  # before the repository gets other backups
    previous.verify_more(binary, work, manifest)
    verify_purges(binary, work)
    verify_provisioned(binary, work, manifest["provisioned"])
    verify_lowered(binary, work)
    verify_paused(binary, work)
    verify_locked_ring(binary, work)
    if time.time() < manifest["made_at"] + stores.KEPT_SECONDS:
        verify_pair(binary, work)

if __name__ == "__main__":
    binary, path = map(os.path.abspath, sys.argv[2:])
    if sys.argv[1] == "make":
        stores.make(binary, path, fill=fill, state=state, more=make_more)
    else:
        stores.verify(binary, path, state=state, more=verify_more)
