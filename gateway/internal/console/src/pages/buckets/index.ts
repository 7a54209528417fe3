import { Database, Plus } from "lucide";
import type { Area } from "../../lib/area";
import { listBuckets } from "../../lib/buckets";
import { href } from "../../lib/router";

export const buckets: Area = {
  routes: {
    buckets: async () => (await import("./Buckets")).Buckets,
  },
  menu: [{ section: "Storage", label: "Buckets", icon: Database, path: "buckets" }],
  destinations: async (signal) => [
    {
      kind: "Action",
      label: "Create bucket",
      icon: Plus,
      go: async () => (await import("./CreateBucket")).createBucket(),
    },
    ...(await listBuckets(signal)).map(({ Name }) => ({
      kind: "Bucket",
      label: Name,
      icon: Database,
      go: href(["buckets", Name]),
    })),
  ],
};
