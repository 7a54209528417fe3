import { op } from "../lib/admin";
import { serverInfo } from "../lib/health";
import { useRefusal } from "../lib/permissions";
import { useQuery } from "../lib/query";
import { Notice } from "./States";

const levels = { "soft delete": 12, notifications: 13, replication: 13, "pools and compression": 14 };

/** In an upgraded store, warns that the first use of a feature raises the format level. */
export function RaisesFormatLevel({ feature }: { feature: keyof typeof levels }) {
  const allowed = useRefusal(serverInfo) === "";
  const level = useQuery(async (signal) => allowed && (await op("status", {}, signal)).level, [allowed]).data;
  if (!level || level >= levels[feature]) return null;
  return (
    <Notice tone="warn" title="This raises the store's format level">
      The store has level {level}, and needs level {levels[feature]} for {feature}. Upgrade all nodes first: older
      versions of minikv cannot open the store afterwards.
    </Notice>
  );
}
