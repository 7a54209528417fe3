// Searches and sums with objects/find, which looks at a bounded number of keys in each request.

import { signal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { admin } from "../../lib/admin";
import { bytes, plural } from "../../lib/format";
import { objectsOf, type Selection } from "./bulk/selection";
import { compareKeys } from "./keys";
import type { Entry } from "./store";

export const orders = {
  key: (a: Entry, b: Entry) => compareKeys(a.key, b.key),
  largest: (a: Entry, b: Entry) => b.size - a.size,
  smallest: (a: Entry, b: Entry) => a.size - b.size,
  newest: (a: Entry, b: Entry) => b.modified - a.modified,
  oldest: (a: Entry, b: Entry) => a.modified - b.modified,
};

export type Order = keyof typeof orders;

export interface FindRequest {
  bucket: string;
  prefix: string;
  shallow?: boolean;
  name?: string;
  min_size?: number;
  max_size?: number;
  modified_after?: string;
  modified_before?: string;
  sort?: Order;
  sum_only?: boolean;
}

export interface Step {
  objects?: { key: string; size: number; modified: string }[];
  scanned: number;
  matched: number;
  matched_bytes: number;
  cursor?: string;
}

export interface Found {
  entries: Entry[];
  scanned: number;
  matched: number;
  bytes: number;
  /** Only "complete" means that all keys were looked at. */
  state: "running" | "stopped" | "complete";
  error?: unknown;
}

/** A search returns this many objects at a time, and a sorted search this many in all. */
const foundStep = 1000;

/** As many rows as a listing holds. */
export const foundMax = 20_000;

const nothing: Found = { entries: [], scanned: 0, matched: 0, bytes: 0, state: "running" };

/** Runs its requests one after the other, and adds up their results. */
export class Finder {
  readonly found = signal(nothing);
  private controller = new AbortController();
  private position: { request: number; cursor?: string; found: Found } = { request: 0, found: nothing };

  constructor(private readonly requests: FindRequest[]) {}

  /** Searches from the beginning. The old rows stay until the first new ones arrive. */
  start(): void {
    this.position = { request: 0, found: nothing };
    void this.resume();
  }

  stop(): void {
    this.controller.abort();
    if (this.found.peek().state === "running") this.found.value = { ...this.position.found, state: "stopped" };
  }

  async resume(): Promise<void> {
    this.controller.abort();
    this.controller = new AbortController();
    const { signal } = this.controller;
    let { found } = this.position;
    const enough = found.entries.length + foundStep;
    this.found.value = { ...found, entries: this.found.peek().entries };
    try {
      for (let request = this.requests[this.position.request]; request;) {
        const step = await admin<Step>("objects/find", { ...request, cursor: this.position.cursor }, signal);
        if (signal.aborted) return;
        found = added(found, step, request.sort ?? "key");
        this.position = { request: this.position.request + (step.cursor ? 0 : 1), cursor: step.cursor, found };
        request = this.requests[this.position.request];
        if (request && found.entries.length >= enough && (request.sort ?? "key") === "key") return this.stop();
        this.found.value = found;
      }
      this.found.value = { ...found, state: "complete" };
    } catch (error) {
      if (!signal.aborted) this.found.value = { ...found, state: "stopped", error };
    }
  }
}

/** Returns all matches, or nothing if there are more than foundMax. */
export async function findAll(request: FindRequest, signal: AbortSignal): Promise<Entry[] | undefined> {
  let found = nothing;
  let cursor: string | undefined;
  do {
    const step = await admin<Step>("objects/find", { ...request, sort: "key", cursor }, signal);
    found = added(found, step, "key");
    if (found.entries.length > foundMax) return undefined;
    cursor = step.cursor;
  } while (cursor);
  return found.entries;
}

function added(found: Found, step: Step, order: Order): Found {
  const more = (step.objects ?? []).map(
    ({ key, size, modified }): Entry => ({ kind: "object", key, size, modified: Date.parse(modified) }),
  );
  const entries = found.entries.concat(more);
  return {
    ...found,
    entries: order === "key" ? entries : entries.sort(orders[order]).slice(0, foundStep),
    scanned: found.scanned + step.scanned,
    matched: found.matched + step.matched,
    bytes: found.bytes + step.matched_bytes,
  };
}

export interface Totals {
  objects: number;
  bytes: number;
  state: Found["state"];
  error?: unknown;
  finder: Finder;
}

/** Counts the objects that a selection stands for, while the component is shown. */
export function useTotals(selection: Selection): Totals {
  const { bucket, prefixes } = selection;
  const finder = useMemo(() => new Finder(prefixes.map((prefix) => ({ bucket, prefix, sum_only: true }))), [selection]);
  useEffect(() => {
    finder.start();
    return () => finder.stop();
  }, [finder]);
  const { matched, bytes, state, error } = finder.found.value;
  const objects = objectsOf(selection);
  return {
    objects: matched + objects.length,
    bytes: objects.reduce((sum, entry) => sum + entry.size, bytes),
    state: prefixes.length === 0 ? "complete" : state,
    error,
    finder,
  };
}

export function describeTotals({ objects, bytes: size, state }: Totals): string {
  const text = `${plural(objects, "object")}, ${bytes(size)}`;
  return { complete: text, running: `Counting: ${text} so far`, stopped: `At least ${text}; not all were counted` }[
    state
  ];
}
