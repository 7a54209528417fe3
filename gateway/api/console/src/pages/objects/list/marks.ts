// Which rows are selected.

import { useMemo, useRef, useState } from "preact/hooks";
import { count } from "../../../lib/format";
import { toastError } from "../../../ui/Toast";
import { type Selection, selectionOf } from "../bulk/selection";
import type { Entry } from "../store";
import { rowsMax } from "./listing";

export interface Marks {
  /** Undefined if nothing is selected. */
  selection?: Selection;
  /** Whether the whole prefix, or each result of a search, is selected. */
  all: boolean;
  has(row: Entry): boolean;
  toggle(row: Entry): void;
  /** Selects from the row where the range began, or else from `from`, to `to`. */
  extend(from: Entry, to: Entry): void;
  endRange(): void;
  selectAll(): void;
  clear(): void;
}

interface Scope {
  bucket: string;
  folder: string;
  rows: Entry[];
  readAll: () => Promise<Entry[] | undefined>;
  /** What "Select all" stands for. Without it, that is the result of readAll. */
  prefix?: string;
  /** Whether the rows are all there are. Then a selected row that is not among them is gone. */
  complete: boolean;
  /** The selection is cleared when this changes. */
  id: string;
}

interface State {
  id: string;
  marked: Map<string, Entry> | "all";
  /** The keys that were cleared after "Select all", while the rest of the folder is being read. */
  except?: Set<string>;
}

const none = new Map<string, Entry>();
const byKey = (rows: Entry[]) => rows.map((row) => [row.key, row] as const);

export function useMarks({ bucket, folder, rows, readAll, prefix, complete, id }: Scope): Marks {
  const [state, setState] = useState<State>({ id, marked: none });
  const range = useRef<{ id: string; key: string; before: Map<string, Entry> } | undefined>(undefined);
  if (state.id !== id) setState({ id, marked: none });
  const marked = state.id === id ? state.marked : none;
  const explicit = () => new Map(marked === "all" ? byKey(rows) : marked);
  const set = (next: typeof marked) => {
    range.current = undefined;
    setState({ id, marked: next });
  };
  const { except } = state;
  /** Selects the rows of the whole folder or search, which may be more than are loaded, except `key`. */
  const selectEach = async (key?: string) => {
    const keys = except ?? new Set<string>();
    if (key !== undefined && !keys.delete(key)) keys.add(key);
    setState({ id, marked: "all", except: keys });
    if (except) return;
    let next = none;
    try {
      const all = await readAll();
      if (!all)
        throw new Error(`At most ${count(rowsMax)} single rows can be selected. Narrow the filter or the search.`);
      next = new Map(byKey(all.filter((row) => !keys.has(row.key) && (row.key !== folder || row.size > 0))));
    } catch (error) {
      toastError(error);
    }
    setState((now) => (now.except === keys ? { id, marked: next } : now));
  };
  const selection = useMemo((): Selection | undefined => {
    if (except) return undefined;
    if (marked === "all")
      return rows.length > 0 ? { bucket, folder, entries: [], prefixes: [prefix ?? folder] } : undefined;
    const listed = new Map(marked.size > 0 ? byKey(rows) : []);
    const picked = [...marked.values()].flatMap((row) => listed.get(row.key) ?? (complete ? [] : row));
    return picked.length > 0 ? selectionOf(bucket, folder, picked) : undefined;
  }, [marked, except, rows, complete]);
  const has = (row: Entry) => (marked === "all" ? !except?.has(row.key) : marked.has(row.key));
  return {
    selection,
    all: (marked === "all" && !except) || (prefix === undefined && rows.length > 0 && rows.every(has)),
    has,
    toggle(row) {
      if (marked === "all" && (!complete || except)) return void selectEach(row.key);
      const next = explicit();
      if (!next.delete(row.key)) next.set(row.key, row);
      set(next);
    },
    extend(from, to) {
      if (marked === "all") return;
      const start = range.current?.id === id ? range.current : { id, key: from.key, before: explicit() };
      const ends = [start.key, to.key].map((key) => rows.findIndex((row) => row.key === key));
      const between = rows.slice(Math.max(0, Math.min(...ends)), Math.max(...ends) + 1);
      set(new Map([...start.before, ...byKey(between)]));
      range.current = start;
    },
    endRange() {
      range.current = undefined;
    },
    selectAll() {
      if (prefix !== undefined) return set("all");
      if (complete) return set(new Map(byKey(rows)));
      except?.clear();
      void selectEach();
    },
    clear: () => set(none),
  };
}
