import { Database } from "lucide";
import type { Area } from "../../lib/area";

export const buckets: Area = {
  routes: {
    buckets: async () => (await import("./Buckets")).Buckets,
    "buckets/*/tables": async () => (await import("../tables/Tables")).Tables,
    "buckets/*/history": async () => (await import("../history/History")).History,
    "buckets/*/settings": async () => (await import("./Settings")).Settings,
    "buckets/*/access": async () => (await import("./Access")).Access,
    "buckets/*/lifecycle": async () => (await import("./Lifecycle")).Lifecycle,
    "buckets/*/notifications": async () => (await import("../delivery/Notifications")).Notifications,
    "buckets/*/replication": async () => (await import("../delivery/Replication")).Replication,
    "buckets/*/web": async () => (await import("./Web")).Web,
    "buckets/*/uploads": async () => (await import("./Uploads")).Uploads,
  },
  menu: [{ section: "", label: "Buckets", icon: Database, path: "buckets" }],
  destinations: async (signal) => (await import("./search")).destinations(signal),
  search: async (text, signal) => (await import("./search")).searchObjects(text, signal),
};
