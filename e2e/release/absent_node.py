"""absent_node.py BINARY migrates the cluster of release 0.3.0 with each one of its nodes absent.

The other two must give the recorded answers and take a write. The absent node must then reach the
same metadata from the log. TestNodeThatRelease050FilledWithSnapshotsStarts needs a snapshot for it.
"""
import importlib.util
import json
import os
import shutil
import subprocess
import sys
import tempfile

from migrated import FLOOR, differences_after_migration

here = os.path.dirname(os.path.abspath(__file__))
spec = importlib.util.spec_from_file_location("stores", os.path.join(here, "599c349", "fixture.py"))
assert spec and spec.loader
stores = importlib.util.module_from_spec(spec)
spec.loader.exec_module(stores)
base = stores.base
base.COMMON.append("--epoch.interval=5s")  # Coordinators compare their metadata once in each epoch.


def migrate_without(binary: str, work: str, absent: str) -> None:
    subprocess.run(["tar", "-xSf", os.path.join(here, "599c349", "data.tar.xz"), "-C", work, "--strip-components=1"], check=True)
    with open(os.path.join(work, "manifest.json")) as file:
        manifest = json.load(file)
    base.S3_PORT, base.REST_PORT = manifest["ports"]
    base.Server(binary, os.path.join(work, "origin"), base.ORIGIN).ready()
    present = [s.ready() for s in [base.node(binary, work, name) for name in base.NODES if name != absent]]
    s = present[0]
    base.same(f"without {absent}: format level", FLOOR, stores.status(s)["level"])
    base.same(f"without {absent}", manifest["cluster"]["state"]["versions"], stores.state(s, manifest["cluster"])["versions"])
    stores.put(s, "plain", "while-absent", 100_000)

    late = base.node(binary, work, absent).ready()
    applied = max(c.get("applied_index", 0) for c in stores.status(s)["coordinators"])

    def is_equal() -> bool:
        return all(c.get("metadata") == "same" and c["compared_index"] >= applied for c in stores.status(s)["coordinators"])
    base.until(f"equal metadata after {absent} has returned", is_equal, 120)
    base.same(f"{absent} reads", base.body("while-absent", 100_000), late.root.must("GET", "plain", "while-absent").body)
    base.until(f"all copies after {absent} has returned",
               lambda: not differences_after_migration(binary, late.rest, base.ROOT, base.PASSWORD), 120)


for name in base.NODES:
    work = tempfile.mkdtemp(prefix="minikv-fixture-")
    try:
        migrate_without(os.path.abspath(sys.argv[1]), work, name)
    finally:
        stores.stop(base.running)
        base.running.clear()
        shutil.rmtree(work)
for problem in base.problems:
    print("DIFFERS", problem)
print(f"{base.compared} values compared, {len(base.problems)} differences")
sys.exit(1 if base.problems else 0)
