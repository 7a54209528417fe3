import type { Page } from "@playwright/test";
import type { Store } from "../harness/store";

/** A page in one state. It is checked with axe, and photographed by `make console-pictures`. */
export interface View {
  name: string;
  /** The route, such as "#/buckets". */
  route: string;
  /** Text that shows that the page has loaded. */
  shows: string | RegExp;
  /** Runs before the page loads, for example to make a request fail. */
  before?: (page: Page, store: Store) => Promise<unknown>;
  /** Brings the loaded page into the state, for example by opening a dialog. */
  open?: (page: Page, store: Store) => Promise<unknown>;
  /** Leaves the view out of the default run, to save time. */
  extra?: boolean;
}

export interface Views {
  /** Adds what these views need to the sample data, once. */
  seed?: (store: Store) => Promise<unknown>;
  views: View[];
}
