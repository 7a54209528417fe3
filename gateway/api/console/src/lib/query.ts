// Loading data for a component: once, again after changes, and periodically while it is visible.
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, awaitingSignIn } from "./http";

export interface Query<T> {
  /** The last result. It stays during a reload, and after a reload that failed. */
  data?: T;
  error?: unknown;
  /** When the data was loaded, in Unix milliseconds. */
  updated?: number;
  reload: () => void;
}

const mounted = new Set<() => void>();

/** Reloads all queries on the page. FormDialog and runAction call it after every change. */
export function reloadAll(): void {
  for (const reload of mounted) reload();
}

interface Options {
  /** Reload at this interval, in milliseconds. */
  poll?: number;
  /** Do not take part in reloadAll, because loading is expensive. */
  manual?: boolean;
}

/** After this time without a response, a poll counts as failed. It goes on until giveUpAfter. */
const silenceMax = 10_000;
const giveUpAfter = 60_000;
const silence = new ApiError(0, "Timeout", "The server has not responded for 10 seconds.");

/** Calls load, and starts over without data whenever the key changes. */
export function useQuery<T>(
  load: (signal: AbortSignal) => Promise<T>,
  key: unknown[],
  options: Options = {},
): Query<T> {
  const id = JSON.stringify(key);
  const [state, setState] = useState<{ id: string; data?: T; error?: unknown; updated?: number }>({ id });
  const reload = useRef(() => {});
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    let running: AbortController | undefined;
    let began = 0;
    const fail = (error: unknown) => setState((old) => (old.id === id ? { ...old, error } : { id, error }));
    const run = async () => {
      running?.abort();
      const mine = new AbortController();
      running = mine;
      began = Date.now();
      try {
        const data = await latest.current(mine.signal);
        if (!mine.signal.aborted) setState({ id, data, updated: Date.now() });
      } catch (error) {
        if (!mine.signal.aborted) fail(error);
      }
      if (running === mine) running = undefined;
    };
    const poll = () => options.poll && !running && !document.hidden && run();
    const watch = () => {
      if (awaitingSignIn.peek().length > 0) began = Date.now();
      const waited = running ? Date.now() - began : 0;
      if (waited > silenceMax) fail(silence);
      if (waited > giveUpAfter) run();
    };
    const timers = options.poll ? [setInterval(poll, options.poll), setInterval(watch, 1000)] : [];
    document.addEventListener("visibilitychange", poll);
    if (!options.manual) mounted.add(run);
    reload.current = run;
    run();
    return () => {
      for (const timer of timers) clearInterval(timer);
      document.removeEventListener("visibilitychange", poll);
      mounted.delete(run);
      running?.abort();
    };
  }, [id, options.poll]);
  return { ...(state.id === id ? state : {}), reload: () => reload.current() };
}
