// What a folder of pages contributes to the frame.
import type { IconNode } from "lucide";
import type { ComponentType } from "preact";
import type { Permission } from "./permissions";

/** name is the path segment that the route's "*" matched. */
export type PageComponent = ComponentType<{ name: string }>;

export interface MenuEntry {
  section: "" | "Storage" | "Access" | "Cluster" | "Monitoring";
  label: string;
  icon: IconNode;
  /** The first segment of the routes that belong to the entry. */
  path: string;
  /** The entry is hidden without this permission. */
  needs?: Permission;
}

/** Something that the search (Ctrl-K) can find. */
export interface Destination {
  kind: string;
  label: string;
  icon: IconNode;
  /** A link, or an action. */
  go: string | (() => unknown);
}

export interface Area {
  /** Pages by path, such as "buckets/*". They are loaded on first use. */
  routes: Record<string, () => Promise<PageComponent>>;
  menu: MenuEntry[];
  /** Lists what the search offers besides the menu. */
  destinations?: (signal: AbortSignal) => Promise<Destination[]>;
  /** Stays in the top bar on all pages. */
  TopBar?: ComponentType;
}
