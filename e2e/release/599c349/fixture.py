"""Makes and verifies the golden data of a release. See README.md.

  fixture.py make BINARY OUT       data of single processes and of a cluster, with manifest.json
  fixture.py verify BINARY DATA    opens a copy of DATA with BINARY, compares everything, and writes on

Every store has all that the fixture of 2790657 stores, here in the rows of format level 14, and the
features that this release added.
"""
import http.server, importlib.util, json, os, shutil, signal, subprocess, sys, tempfile, threading, time

spec = importlib.util.spec_from_file_location("base", os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "2790657", "fixture.py"))
base = importlib.util.module_from_spec(spec)
spec.loader.exec_module(base)
body, configure, same, told, until = base.body, base.configure, base.same, base.told, base.until

base.S3_PORT, base.REST_PORT = int(os.environ.get("FIXTURE_S3_PORT", "26400")), int(os.environ.get("FIXTURE_REST_PORT", "26401"))
base.SECRET = "a-secret-of-the-cluster-of-the-fixture-599c349"
base.COMMON[base.COMMON.index("--reach.allow") + 1] = "127.0.0.0/28"
base.COMMON += ["--disks.shared", "--changes.unsent", "365d", "--soft-delete.period", "365d"]
REMOTE, HOOK = "127.0.0.7", "127.0.0.4"
HOSTS = {"single": "127.0.0.2", "disks": "127.0.0.5", "killed": "127.0.0.6", "restored": "127.0.0.5"}
DISKS = {"single": 1, "disks": 4, "killed": 4, "restored": 4}
REMOTE_KEY = {"MINIKV_REMOTE_ACCESS_KEY": base.ROOT, "MINIKV_REMOTE_SECRET_KEY": base.PASSWORD}
# History that no snapshot holds, and unsent changes, are dropped after a year at the latest.
KEPT_SECONDS = 360 * 86400
STAGED = [f"staged/{i}" for i in range(3)]

def settings():
    return base.SETTINGS + f'notify: {{targets: [{{name: hook, type: webhook, url: "http://{HOOK}:{base.S3_PORT}/"}}]}}\n'

def start(binary, work, name):
    """Starts a store and returns its servers."""
    if name == "cluster":
        return base.cluster(binary, work)
    more = [a for i in range(2, DISKS[name] + 1) for a in ("--data", os.path.join(work, f"{name}-{i}"))]
    return [base.Server(binary, os.path.join(work, name), HOSTS[name], more).ready()]

def stop(servers, how=signal.SIGTERM):
    for s in reversed(servers):
        s.stop(how)

def put(s, bucket, key, size, headers={}):
    return s.root.must("PUT", bucket, key, headers=headers, body=body(key, size))

def status(s):
    return json.loads(s.http("POST", "/admin/v1/status", b"{}"))

def fill(s, name, remote):
    """Stores what this release added. Returns the names of the buckets that it has at the remote."""
    c, pair, copy = s.root, "pair-" + name, "copy-" + name
    for b in "stored packed history events replicated removed".split() + [pair]:
        c.must("PUT", b)
    # Erasure-coded where the store has a pool. The bodies repeat, so their pieces pack well.
    if name == "cluster":
        s.cli("pool", "add", "2+1", "--default", "--yes")
    def coded():
        put(s, "stored", "coded", 300_001)
        return name == "single" or "2+" in json.dumps(s.cli("storage", "stat", "stored", "coded"))
    until("an erasure-coded object", coded)
    put(s, "stored", "two-blobs", (4 << 20) + 5000)  # a stripe, and a replicated rest
    put(s, "stored", "moved", 3000)
    c.must("PUT", "stored", "copy", headers={"x-amz-copy-source": "/stored/coded"})
    s.cli("storage", "set", "packed", "--compress", "encrypted")
    s.cli("storage", "set", "--class", "STANDARD_IA", "--code", "replicas")
    put(s, "stored", "replicas", 300_001, {"x-amz-storage-class": "STANDARD_IA"})
    put(s, "packed", "frames", 700_000); put(s, "packed", "sealed", 300_000, base.SEALS["s3"])
    base.upload(c, "packed", "multipart", [(1, 5 << 20), (2, 70_000)], True)
    # History: two snapshots, a finished restore job, a deleted object and a deleted bucket.
    for key, size in ("inline", 100), ("blob", 9000), ("coded", 200_000), ("same", 10):
        put(s, "history", key, size)
    s.cli("snapshot", "add", "history", "first")
    put(s, "history", "inline", 200); put(s, "history", "blob", 9001); put(s, "history", "new", 10); c.must("DELETE", "history", "coded")
    s.cli("snapshot", "add", "history", "second")
    put(s, "history", "same", 11)
    s.cli("undo", "restore", "history", "--to", "second", "--yes")
    put(s, "history", "deleted", 9000); c.must("DELETE", "history", "deleted")
    put(s, "removed", "o", 9000); c.must("DELETE", "removed", "o"); c.must("DELETE", "removed")
    s.cli("undo", "set", "packed", "off")
    # Events that the webhook, which is down, has not received.
    configure(c, "events", "notification", "NotificationConfiguration", {"QueueConfiguration": {
        "Id": "all", "Queue": "arn:aws:sqs:us-east-1:000000000000:hook", "Event": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}},
        **{"x-amz-skip-destination-validation": "true"})
    put(s, "events", name, 10); c.must("DELETE", "events", name)
    # A replication rule and a standby, both in sync.
    put(s, "replicated", "sent", 9000); put(s, pair, "sent", 9000)
    s.cli("replicate", "add", "replicated", f"http://{remote.s3}/{copy}", "--name", "offsite", **REMOTE_KEY)
    remote.cli("replicate", "standby", pair, "http://" + s.s3, **REMOTE_KEY)
    s.cli("replicate", "primary", pair, "http://" + remote.s3, "--enable-versioning", **REMOTE_KEY)
    put(s, pair, "sent", 10); c.must("DELETE", pair, "marker")
    s.cli("replicate", "wait", "replicated"); s.cli("replicate", "wait", pair)
    return {"pair": pair, "copy": copy}

def state(s, m):
    """The answers that do not depend on the day. The remote must be down."""
    out = base.state(s, m)
    for snapshot in "first", "second":
        alias = f"history--{snapshot}-s3alias"
        listed = told(s.root.call("GET", alias, query={"list-type": "2"}))
        out[snapshot] = {"listed": listed} | {k: told(s.root.call("GET", alias, k), False) for k in ("inline", "blob", "coded", "same", "new")}
    out["rules"] = {d: told(s.root.call("GET", b, query={d: ""})) for b, d in (("events", "notification"), ("replicated", "replication"))}
    out["cli"] |= {line: s.cli(*line.split()) for line in ["storage show", "storage stat stored coded", "storage stat stored two-blobs", "storage stat stored replicas",
        "storage stat packed frames", "storage stat packed multipart", "diff history first second", "replicate ls"]}
    return out

def make(binary, out, fill=fill, state=state, more=lambda binary, out: {}):
    """The fixtures of later releases pass their own steps. more returns additions to the manifest."""
    os.makedirs(out)
    at = lambda name: os.path.join(out, name)
    open(at("settings.yaml"), "w").write(settings())
    m = {"made_by": base.version(binary), "made_at": int(time.time()), "ports": [base.S3_PORT, base.REST_PORT]}
    origin = base.Server(binary, at("origin"), base.ORIGIN).ready()
    for name in "single", "disks", "killed", "cluster":
        remote = base.Server(binary, at("remote"), REMOTE).ready()
        servers = start(binary, out, name)
        s = servers[0]
        m[name] = base.fill(s, False) | fill(s, name, remote)
        remote.stop()
        for b in "replicated", m[name]["pair"]:
            put(s, b, "unsent", 9000)
        m[name]["state"] = state(s, m[name])
        # The state leaves the bucket "logs" out, so the last writes go there. The server ends before
        # the mover's next turn.
        for key in STAGED:
            put(s, "logs", key, 3000)
        if name == "disks":
            s.cli("backup", at("disks.backup"))
        m[name]["staged"] = status(s)["counts"]["staged_objects"]
        stop(servers, signal.SIGKILL if name == "killed" else signal.SIGTERM)
    m |= more(binary, out)
    origin.stop()
    for n in os.listdir(out):
        if n.endswith(".log"):
            os.remove(at(n))
    if base.problems:
        raise SystemExit("FAIL " + base.problems[0])
    with open(at("manifest.json"), "w") as f:
        json.dump(m, f, indent=1, sort_keys=True)
    print("made", os.path.basename(out))

class Hook(http.server.BaseHTTPRequestHandler):
    """Receives notifications."""
    events = []
    def do_POST(self):
        records = json.loads(self.rfile.read(int(self.headers["Content-Length"]))).get("Records", [])
        Hook.events += [(r["eventName"], r["s3"]["object"]["key"]) for r in records]
        self.send_response(204)
        self.end_headers()
    def log_message(self, *_):
        pass

def catch_up(name, s, m, remote):
    """What was unsent arrives, and the history that only its period keeps can be restored."""
    is_ = lambda what, want, got: same(f"{name}: {what}", want, got)
    Hook.events.clear()
    with http.server.ThreadingHTTPServer((HOOK, base.S3_PORT), Hook) as hook:
        threading.Thread(target=hook.serve_forever).start()
        try:
            until(name + ": the unsent events", lambda: len(set(Hook.events)) >= 2, 120)
        finally:
            hook.shutdown()
    is_("events", [("ObjectCreated:Put", name), ("ObjectRemoved:Delete", name)], list(dict.fromkeys(Hook.events)))
    for here, there in ("replicated", m["copy"]), (m["pair"], m["pair"]):
        s.cli("replicate", "wait", here)
        is_("unsent object of " + here, True, remote.root.call("GET", there, "unsent").body == body("unsent", 9000))
        s.cli("replicate", "verify", here, "--deep")
    s.cli("replicate", "switch", m["pair"])
    is_("writes after the switch", [403, 200], [x.root.call("PUT", m["pair"], "new", body=b"new").status for x in (s, remote)])
    s.cli("undelete", "history", "--yes"); s.cli("undelete", "removed", "--yes")
    is_("undeleted object", True, s.root.call("GET", "history", "deleted").body == body("deleted", 9000))
    is_("undeleted bucket", 200, s.root.call("HEAD", "removed").status)

def write_on(name, s):
    """The storage rules still apply, and a snapshot can be restored."""
    for key in STAGED:
        same(f"{name}: {key}", True, s.root.call("GET", "logs", key).body == body(key, 3000))
    for b, key, size in ("stored", "coded", 300_001), ("packed", "frames", 700_000):
        before = s.cli("storage", "stat", b, key)
        put(s, b, key, size)
        same(f"{name}: {b}/{key} written again", before, s.cli("storage", "stat", b, key))
    s.cli("undo", "restore", "history", "--to", "first", "--yes")
    same(f"{name}: restored snapshot", True, s.root.call("GET", "history", "coded").body == body("coded", 200_000))

def verify(binary, data, state=state, more=lambda binary, work, manifest: None):
    work = tempfile.mkdtemp(prefix="minikv-fixture-")
    at = lambda *name: os.path.join(work, *name)
    def run(*args):
        r = subprocess.run([binary, *args], capture_output=True, text=True, env=base.env())
        same(" ".join(args[:2]).replace(work + "/", ""), (0, ""), (r.returncode, r.stderr if r.returncode else ""))
    def disks(name):
        return [at(name)] + [at(f"{name}-{i}") for i in range(2, DISKS[name] + 1)]
    try:
        subprocess.run(["cp", "-a", "--sparse=always", data + "/.", work] if os.path.isdir(data) else ["tar", "-xSf", data, "-C", work, "--strip-components=1"], check=True)
        m = json.load(open(at("manifest.json")))
        base.S3_PORT, base.REST_PORT = m["ports"]  # members, remotes and the origin are known by address
        fresh = time.time() < m["made_at"] + KEPT_SECONDS
        # The backup goes onto a copy of the four disks.
        for old, new in zip(disks("disks"), disks("restored")):
            subprocess.run(["cp", "-a", "--sparse=always", old, new], check=True)
            shutil.rmtree(os.path.join(new, "coordinator"), ignore_errors=True)
        run("restore", at("disks.backup"), *[a for d in disks("restored") for a in ("--data", d)])
        base.Server(binary, at("origin"), base.ORIGIN).ready()
        for name, of in ("single", "single"), ("disks", "disks"), ("killed", "killed"), ("restored", "disks"), ("cluster", "cluster"):
            servers = start(binary, work, name)
            s = servers[-1]
            same(name, m[of]["state"], state(s, m[of]))
            if fresh and name != "restored":  # a restore ends the history and pauses replication
                remote = base.Server(binary, at("remote"), REMOTE).ready()
                catch_up(name, s, m[of], remote)
                remote.stop()
            write_on(name, s)
            written = base.write_on(name, s, m[of])
            stop(servers)
            servers = start(binary, work, name)
            base.after_restart(name, servers[0], m[of], written)
            stop(servers)
            run("volume", "verify", os.path.join(servers[0].name, "volume-1"))
        more(binary, work, m)
    finally:
        for s in base.running:
            s.stop(signal.SIGKILL)
        for p in base.problems:
            print("DIFFERS", p)
        print("kept", work) if os.environ.get("FIXTURE_KEEP") else shutil.rmtree(work)
    if base.news:
        print("NEW", " ".join(sorted(base.news)))
    print(f"{m['made_by']} -> {base.version(binary)}: " + (f"{len(base.problems)} differences" if base.problems else f"all {base.compared} values are as they were"))
    sys.exit(1 if base.problems else 0)

if __name__ == "__main__":
    {"make": make, "verify": verify}[sys.argv[1]](os.path.abspath(sys.argv[2]), os.path.abspath(sys.argv[3]))
