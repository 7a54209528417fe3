// Where the rows of a view come from: a listing, or objects/find for a search and for the order of a
// folder that is longer than a page.

import { useEffect, useLayoutEffect, useMemo } from "preact/hooks";
import { useQuery } from "../../../lib/query";
import { listKept, listWithDeleted } from "../deleted";
import { Finder, type FindRequest, findAll, orders } from "../find";
import { type Entry, listCurrent } from "../store";
import { onStored } from "../upload/queue";
import { pageSize } from "./backwards";
import { Listing } from "./listing";
import { searchRequest, sourceOf, type View } from "./view";

export interface Rows {
  /** Undefined until the first response. */
  rows?: Entry[];
  /** Whether the rows are all there are. */
  complete: boolean;
  loading: boolean;
  error?: unknown;
  retry?: () => void;
  listing: Listing;
  /** Reads all rows, also those that are not shown. It returns nothing if there are too many. */
  all: () => Promise<Entry[] | undefined>;
  /** Set if the rows are those of objects/find. */
  find?: { finder: Finder; request: FindRequest };
  /** Differs between views whose rows have nothing to do with each other. */
  id: string;
}

function useListing(view: View): Listing {
  const { folder, filter, withDeleted, kept, at, search } = view;
  const bucket = sourceOf(view);
  const key = [bucket, folder + filter, withDeleted, kept, !search];
  const read = at ? listCurrent : kept ? listKept : withDeleted ? listWithDeleted : listCurrent;
  const listing = useMemo(() => new Listing(bucket, folder + filter, read), key);
  // As a query, the listing is read again after every change that the console makes.
  useQuery(async () => search || listing.refresh(), key);
  useLayoutEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stored = (inBucket: string, key: string) => {
      if (search || inBucket !== bucket || !key.startsWith(folder + filter)) return;
      timer ??= setTimeout(() => {
        timer = undefined;
        listing.refresh();
      }, 3000);
    };
    onStored.add(stored);
    return () => {
      onStored.delete(stored);
      clearTimeout(timer);
      listing.close();
    };
  }, [listing]);
  return listing;
}

export function useRows(view: View): Rows {
  const { folder, filter, order, search } = view;
  const bucket = sourceOf(view);
  const listing = useListing(view);
  const { window, loading, error } = listing.state.value;
  const whole = window?.after === "" && window.next === null;
  const short = whole && window.entries.length <= pageSize;

  let request: FindRequest | undefined;
  let invalid: unknown;
  try {
    if (search) request = searchRequest({ ...view, bucket }, search);
    else if (order !== "key" && window && !short && !view.kept)
      request = { bucket, prefix: folder + filter, shallow: true, sort: order };
  } catch (problem) {
    invalid = problem;
  }
  const id = JSON.stringify([bucket, folder, filter, view.kept, view.withDeleted, request]);
  const finder = useMemo(() => request && new Finder([request]), [id]);
  useQuery(async () => finder?.start(), [id]);
  useEffect(() => () => finder?.stop(), [finder]);
  const leaving = useMemo(() => new AbortController(), [id]);
  useEffect(() => () => leaving.abort(), [leaving]);
  const all = () => (request ? findAll(request, leaving.signal) : listing.all());

  const listed = useMemo(() => {
    // The empty object that stands for the folder itself is not a row.
    const rows = window?.entries.filter((entry) => entry.key !== folder || entry.size > 0);
    const isFolder = (entry: Entry) => Number(entry.kind === "folder");
    return short ? rows?.sort((a, b) => isFolder(b) - isFolder(a) || orders[order](a, b)) : rows;
  }, [window, order, folder]);

  if (invalid) return { complete: false, loading: false, error: invalid, listing, all, id };
  if (!finder || !request) {
    return { rows: listed, complete: whole, loading, error, retry: () => listing.retry(), listing, all, id };
  }
  const found = finder.found.value;
  const pending = found.entries.length === 0 && (found.state === "running" || found.error !== undefined);
  return {
    rows: pending ? undefined : found.entries,
    complete: found.state === "complete" && found.matched === found.entries.length,
    loading: found.state === "running",
    error: found.error,
    retry: () => finder.resume(),
    listing,
    all,
    find: { finder, request },
    id,
  };
}
