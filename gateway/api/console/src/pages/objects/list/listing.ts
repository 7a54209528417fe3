// The part of a folder that the browser holds: a window of pages that moves as the user scrolls.

import { signal } from "@preact/signals";
import { compareKeys } from "../keys";
import type { Entry, ListRequest, Page } from "../store";
import { justBefore, type Lister, listBefore, pageSize, type Run } from "./backwards";

/** A folder can have millions of rows, and browsers cannot scroll an element of that height. */
export const rowsMax = 20 * pageSize;

/** A screen needs this many rows; a search backwards can end with fewer. */
const rowsMin = 60;

export interface Window extends Run {
  /** Where the next page begins, or null at the end of the folder. */
  next: string | null;
  /** The number of rows before the window, or null if a jump has skipped them. */
  offset: number | null;
}

export interface ListingState {
  window?: Window;
  loadedAt?: Date;
  loading: boolean;
  error?: unknown;
}

type Change = (list: Lister, old: Window) => Promise<Window>;

export class Listing {
  readonly state = signal<ListingState>({ loading: false });
  /** Why the last page lacks the objects that soft delete keeps. */
  omitted: unknown;
  private controller = new AbortController();
  /** Where pages begin that have been seen, so that scrolling back needs one request. */
  private readonly starts = new Set<string>();
  private lastChange: Change | undefined;
  private outdated = false;

  constructor(
    private readonly bucket: string,
    private readonly prefix: string,
    private readonly read: (request: ListRequest) => Promise<Page>,
  ) {}

  close(): void {
    this.outdated = false;
    this.controller.abort();
  }

  /** Shows the keys from `key` on; "" is the start of the folder. */
  goTo(key: string): Promise<void> {
    return this.change(async (list) => {
      const after = justBefore(key);
      const page = await list(after, pageSize);
      const window = { after, entries: page.entries, next: page.truncated ? page.last : null, offset: key ? null : 0 };
      return page.truncated ? window : this.filled(list, window);
    });
  }

  goToEnd(): Promise<void> {
    return this.change(async (list, old) => {
      const run = await listBefore(list, this.prefix, old.after, null);
      return this.filled(list, { ...run, next: null, offset: run.after === "" ? 0 : null });
    });
  }

  loadNext(): void {
    const { window, loading, error } = this.state.peek();
    if (loading || error || !window || window.next === null) return;
    void this.change((list, old) => this.appended(list, old));
  }

  loadPrevious(): void {
    const { window, loading, error } = this.state.peek();
    if (loading || error || !window || window.after === "") return;
    void this.change((list, old) => this.prepended(list, old));
  }

  /** Reads the first page, or the same range again. Old rows stay until new ones are complete. */
  refresh(): void {
    if (this.state.peek().loading) {
      this.outdated = true;
      return;
    }
    void this.change(async (list, old) => {
      const pages = Math.max(1, Math.ceil(old.entries.length / pageSize));
      let window: Window = { ...old, entries: [], next: old.after };
      for (let i = 0; i < pages && window.next !== null; i++) window = await this.appended(list, window);
      return window.next === null ? this.filled(list, window) : window;
    });
  }

  /** Reads all rows without showing them. It returns undefined if there are more than a window holds. */
  async all(): Promise<Entry[] | undefined> {
    const entries: Entry[] = [];
    for (let after = ""; entries.length < rowsMax;) {
      const page = await this.lister()(after, pageSize);
      entries.push(...page.entries);
      if (!page.truncated) return entries;
      after = page.last;
    }
    return undefined;
  }

  retry(): void {
    if (this.lastChange) void this.change(this.lastChange);
  }

  private lister(signal?: AbortSignal): Lister {
    return async (after, limit) => {
      const page = await this.read({ bucket: this.bucket, prefix: this.prefix, delimiter: "/", after, limit, signal });
      this.omitted = page.omitted;
      return page;
    };
  }

  private async change(change: Change): Promise<void> {
    this.controller.abort();
    this.controller = new AbortController();
    this.lastChange = change;
    const { signal } = this.controller;
    const list = this.lister(signal);
    const old = this.state.peek();
    this.state.value = { ...old, loading: true };
    try {
      const window = await change(list, old.window ?? { after: "", entries: [], next: null, offset: 0 });
      if (signal.aborted) return;
      this.state.value = { window, loadedAt: new Date(), loading: false };
    } catch (error) {
      if (signal.aborted) return;
      this.state.value = { ...old, loading: false, error };
    }
    if (this.outdated) {
      this.outdated = false;
      this.refresh();
    }
  }

  private async appended(list: Lister, old: Window): Promise<Window> {
    if (old.next === null) return old;
    this.starts.add(old.next);
    const page = await list(old.next, pageSize);
    const entries = old.entries.concat(page.entries);
    const dropped = entries.splice(0, entries.length - rowsMax);
    return {
      after: dropped.at(-1)?.key ?? old.after,
      entries,
      next: page.truncated ? page.last : null,
      offset: old.offset === null ? null : old.offset + dropped.length,
    };
  }

  private async prepended(list: Lister, old: Window): Promise<Window> {
    let from = "";
    for (const start of this.starts) {
      if (compareKeys(start, old.after) < 0 && compareKeys(start, from) > 0) from = start;
    }
    const run = await listBefore(list, this.prefix, from, old.after);
    const all = run.entries.concat(old.entries);
    const entries = all.slice(0, rowsMax);
    const offset = old.offset === null ? null : Math.max(0, old.offset - run.entries.length);
    return {
      after: run.after,
      entries,
      next: all.length > rowsMax ? (entries.at(-1)?.key ?? old.next) : old.next,
      offset: run.after === "" ? 0 : offset,
    };
  }

  private async filled(list: Lister, window: Window): Promise<Window> {
    let result = window;
    // The limit on rounds bounds the requests for keys that have nothing in common.
    for (let i = 0; i < 8 && result.after !== "" && result.entries.length < rowsMin; i++) {
      result = await this.prepended(list, result);
    }
    return result;
  }
}
