import { type ComponentType, h } from "preact";
import { useState } from "preact/hooks";
import type { Area } from "../../lib/area";
import { useQuery } from "../../lib/query";
import { route } from "../../lib/router";
import { journal } from "./upload/journal";

/** The tray is loaded once an upload can begin, or if one was interrupted. The first page does without it. */
function TopBar() {
  const [Tray, setTray] = useState<ComponentType>();
  const inBuckets = route.value.path[0] === "buckets";
  const load = async () => {
    if (!inBuckets && (await journal.all("batches")).length === 0) return;
    const module = await import("./upload/Tray");
    setTray(() => module.Tray);
  };
  useQuery(load, [inBuckets], { manual: true });
  return Tray ? h(Tray, {}) : null;
}

export const objects: Area = {
  routes: { "buckets/*": async () => (await import("./Objects")).Objects },
  menu: [],
  TopBar,
};
