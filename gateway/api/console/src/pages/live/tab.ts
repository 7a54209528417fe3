import type { ComponentChildren } from "preact";
import type { Flags } from "../../lib/command";
import type { Query } from "../../lib/query";

/** What a tab needs from the page. */
export interface TabProps {
  /** The filters of both tabs. Their names are those of the request's fields and of the command's flags. */
  filter: Record<string, string | undefined>;
  paused: boolean;
  /** Renders the page around the tab's content. */
  frame: (parts: FrameParts) => ComponentChildren;
}

export interface FrameParts {
  query: Query<unknown>;
  flags?: Flags;
  /** Whether the tab holds the stream by itself, as while it shows the details of a request. */
  held?: boolean;
  gateways?: string[];
  controls?: ComponentChildren;
  content: ComponentChildren;
}
