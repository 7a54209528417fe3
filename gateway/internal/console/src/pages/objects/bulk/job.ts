// Runs an action on many objects, and keeps count of what became of each.

import { signal } from "@preact/signals";
import { inParallel } from "../parallel";
import type { Entry } from "../store";

export interface Progress {
  state: "running" | "stopping" | "stopped" | "finished";
  done: number;
  skipped: number;
  failed: number;
  /** The first failures. */
  failures: { key: string; error: unknown }[];
  /** Why the job ended before it had seen all objects. */
  error?: unknown;
}

/** Bounds the list of failures. The count continues. */
const failuresMax = 1000;

/** Browsers open six connections, which uploads and the page need too. */
const width = 3;

export class Job {
  readonly progress = signal<Progress>({ state: "running", done: 0, skipped: 0, failed: 0, failures: [] });
  /** Set while the job waits for the user to decide about objects that exist. */
  readonly question = signal<{ key: string; answer(replace: boolean): void } | undefined>(undefined);
  private readonly controller = new AbortController();
  private decision: Promise<boolean> | undefined;

  /** Aborts listings. Writes that were sent are awaited, so that the counts are true. */
  readonly signal = this.controller.signal;

  async run(work: (job: Job) => Promise<void>): Promise<Progress> {
    try {
      await work(this);
      this.update({ state: "finished" });
    } catch (error) {
      this.update(this.signal.aborted ? { state: "stopped" } : { state: "stopped", error });
    }
    return this.progress.peek();
  }

  stop(): void {
    if (this.progress.peek().state !== "running") return;
    this.update({ state: "stopping" });
    this.controller.abort();
    this.question.peek()?.answer(false);
  }

  /** Applies `action` to each entry. One that fails is noted, and the others continue. */
  each(entries: Entry[], action: (entry: Entry) => Promise<"done" | "skipped">): Promise<void> {
    return inParallel(entries, width, async (entry) => {
      this.signal.throwIfAborted();
      try {
        this.count(await action(entry), 1);
      } catch (error) {
        if (error === this.signal.reason) throw error;
        this.fail(entry.key, error);
      }
    });
  }

  count(outcome: "done" | "skipped", n: number): void {
    this.update({ [outcome]: this.progress.peek()[outcome] + n });
  }

  fail(key: string, error: unknown): void {
    const { failed, failures } = this.progress.peek();
    this.update({ failed: failed + 1, failures: failed < failuresMax ? [...failures, { key, error }] : failures });
  }

  /** Asks the user once for the whole job. */
  async mayReplace(key: string): Promise<boolean> {
    this.signal.throwIfAborted();
    this.decision ??= new Promise((resolve) => {
      const answer = (replace: boolean) => {
        this.question.value = undefined;
        resolve(replace);
      };
      this.question.value = { key, answer };
    });
    const replace = await this.decision;
    this.signal.throwIfAborted();
    return replace;
  }

  private update(change: Partial<Progress>): void {
    this.progress.value = { ...this.progress.peek(), ...change };
  }
}
