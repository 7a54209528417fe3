import { h } from "preact";
import type { Area } from "../../lib/area";
import { useQuery } from "../../lib/query";

/** The tray is loaded after the first page, which does not have to wait for it. */
function TopBar() {
  const tray = useQuery(() => import("./upload/Tray"), [], { manual: true });
  return tray.data ? h(tray.data.Tray, {}) : null;
}

export const objects: Area = {
  routes: { "buckets/*": async () => (await import("./Objects")).Objects },
  menu: [],
  TopBar,
};
