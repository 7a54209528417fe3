// Runs an action on many objects, and keeps count of what became of each.

import { signal } from "@preact/signals";
import { inParallel } from "../parallel";

export interface JobSpec {
  /** Such as "Copying" and "Copied". */
  doing: string;
  did: string;
  /** What is counted, if not objects. */
  noun?: string;
  /** How many there are, if that is known. */
  total?: number;
  work: (job: Job) => Promise<void>;
  /** How many objects are known to exist at the destination. */
  existing?: number;
  /** Called when the work has ended. It returns the job that reverts what was done, if that is possible. */
  undo?: () => Promise<JobSpec | undefined>;
  /** Whether the job is offered again if the server could not be reached. */
  repeatable?: boolean;
  /** Called if everything succeeded. */
  onSuccess?: () => void;
}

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
  /** Set when the job has ended, if it can be undone. */
  readonly undo = signal<(() => void) | undefined>(undefined);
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
  each<T extends { key: string }>(entries: T[], action: (entry: T) => Promise<"done" | "skipped">): Promise<void> {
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

  count(outcome: "done" | "skipped" | "failed", n: number): void {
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
