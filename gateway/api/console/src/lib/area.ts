// What a folder of pages contributes to the frame.
import type { IconNode } from "lucide";
import type { ComponentType } from "preact";
import type { StatusAnswer } from "./ops.gen";
import type { Permission } from "./permissions";

/** name is the path segment that the route's "*" matched. */
export type PageComponent = ComponentType<{ name: string }>;

export interface MenuEntry {
  section: "" | "Access" | "Cluster" | "Monitoring";
  label: string;
  icon: IconNode;
  /** The first segment of the routes that belong to the entry. */
  path: string;
  /** The entry is hidden without this permission. */
  needs?: Permission;
  /** Hides the entry in a store where its page has no use. */
  when?: (status: StatusAnswer) => boolean;
  keywords?: string;
}

/** Something that the search (Ctrl-K) can find. */
export interface Destination {
  kind: string;
  label: string;
  icon: IconNode;
  /** Other words that find it, in lower case. */
  keywords?: string;
  /** It is offered only to a user who has any of these. */
  needsAny?: Permission[];
  /** A link, or an action. */
  go: string | (() => unknown);
}

export interface Area {
  /** Pages by path, such as "buckets/*". They are loaded on first use. */
  routes: Record<string, () => Promise<PageComponent>>;
  menu: MenuEntry[];
  /** Lists what the search offers besides the menu. */
  destinations?: (signal: AbortSignal) => Promise<Destination[]>;
  /** Looks for what is too numerous to list. */
  search?: (text: string, signal: AbortSignal) => Promise<Destination[]>;
  /** Stays in the top bar on all pages. */
  TopBar?: ComponentType;
}
