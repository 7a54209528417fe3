// Live streams as queries: they reconnect by themselves, and render at most a few times a second.
import { useEffect, useRef, useState } from "preact/hooks";
import { stream } from "../../lib/admin";
import { ApiError } from "../../lib/http";
import type { StreamDropped, StreamNodes } from "../../lib/ops.gen";
import type { Query } from "../../lib/query";

const renderDelay = 200;
const reconnectDelay = 3000;
const linesKept = 1000;

/** Returns a value once it has stopped changing, so that typing does not open a stream per key. */
export function useSettled<T>(value: T): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 300);
    return () => clearTimeout(timer);
  }, [JSON.stringify(value)]);
  return settled;
}

/**
 * Folds the events of a stream into a state, and returns snapshots of it. It starts over when the
 * request changes. While it is paused, the stream stays open and the last snapshot stays.
 */
export function useStream<Event, State, T>(
  name: string,
  request: object,
  paused: boolean,
  fold: (state: State | undefined, event: Event) => State,
  snapshot: (state: State) => T,
): Query<T> {
  const id = JSON.stringify([name, request]);
  const [state, setState] = useState<{ id: string; data?: T; error?: unknown; updated?: number }>({ id });
  const control = useRef({ paused, show: () => {}, connect: () => {} }).current;
  control.paused = paused;
  useEffect(() => {
    let folded: State | undefined;
    let connection: AbortController | undefined;
    let render: ReturnType<typeof setTimeout> | undefined;
    let retry: ReturnType<typeof setTimeout> | undefined;
    let error: unknown;
    let updated: number | undefined;
    control.show = () => {
      render = undefined;
      const now = { id, data: folded && snapshot(folded), error, updated };
      setState((old) => (control.paused && old.id === id && old.data ? { ...old, error: now.error } : now));
    };
    const receive = (event: Event) => {
      [folded, error, updated] = [fold(folded, event), undefined, Date.now()];
      render ??= setTimeout(control.show, renderDelay);
    };
    control.connect = () => {
      clearTimeout(retry);
      connection?.abort();
      connection = new AbortController();
      const { signal } = connection;
      stream(name, { ...request, follow: true }, receive, signal).catch((failure: unknown) => {
        if (signal.aborted) return;
        error = failure;
        control.show();
        const refused = failure instanceof ApiError && failure.status >= 400 && failure.status < 500;
        if (!refused) retry = setTimeout(control.connect, reconnectDelay);
      });
    };
    control.connect();
    return () => {
      connection?.abort();
      clearTimeout(render);
      clearTimeout(retry);
    };
  }, [id]);
  useEffect(() => control.show(), [paused]);
  return { ...(state.id === id ? state : {}), reload: () => control.connect() };
}

interface LineEvent {
  nodes?: StreamNodes;
  dropped?: StreamDropped;
}

export interface Lines<T> {
  nodes?: StreamNodes;
  dropped: number;
  /** Newest first, each with its key. */
  rows: [string, T][];
}

/**
 * Follows a trace or a log. lineOf returns the key and the value of an event's line, if it has one.
 * Hidden lines are the first to make room for new ones.
 */
export function useLines<Event extends LineEvent, T>(
  name: string,
  request: object,
  paused: boolean,
  lineOf: (event: Event) => [string, T] | undefined,
  isHidden: (line: T) => boolean = () => false,
): Query<Lines<T>> {
  const hides = useRef(isHidden);
  hides.current = isHidden;
  type State = Omit<Lines<T>, "rows"> & { byKey: Map<string, T> };
  const fold = (state: State | undefined, event: Event): State => {
    const byKey = state?.byKey ?? new Map<string, T>();
    const line = lineOf(event);
    if (line) byKey.set(...line); // a stream that reconnects repeats its earlier lines
    if (byKey.size > linesKept) {
      const oldestFirst = [...byKey];
      byKey.delete((oldestFirst.find(([, value]) => hides.current(value)) ?? oldestFirst[0])?.[0] ?? "");
    }
    return { nodes: event.nodes ?? state?.nodes, dropped: (state?.dropped ?? 0) + (event.dropped?.count ?? 0), byKey };
  };
  return useStream(name, request, paused, fold, ({ byKey, ...rest }) => ({ ...rest, rows: [...byKey].reverse() }));
}
