// S3 lists keys only forwards. To show the end of a folder, or the keys before "Go to", this file
// searches for a place shortly before them with listings of one key each.

import { compareKeys } from "../keys";
import type { Entry, Page } from "../store";

/** Lists up to `limit` entries that come after a key. */
export type Lister = (after: string, limit: number) => Promise<Page>;

export const pageSize = 1000;

/** Entries without a gap: all that come after the key `after`, up to the last of them. */
export interface Run {
  after: string;
  entries: Entry[];
}

const highest = "\u{10ffff}";

/** The place after all keys that begin with `head` and a character up to `code`. */
function past(head: string, code: number): string {
  const surrogate = code >= 0xd800 && code <= 0xdfff;
  return head + String.fromCodePoint(surrogate ? 0xd7ff : code) + highest;
}

/** A value for start-after that includes `key` itself. */
export function justBefore(key: string): string {
  const characters = [...key];
  const last = characters.pop()?.codePointAt(0);
  return last ? past(characters.join(""), last - 1) : characters.join("");
}

/**
 * Returns the last entries up to and including the key `end`, or of the listing if it is null.
 * `from` is any place before them; the nearer it is, the fewer requests are needed.
 */
export async function listBefore(list: Lister, prefix: string, from: string, end: string | null): Promise<Run> {
  const inRange = (key: string) => end === null || compareKeys(key, end) <= 0;
  const next = async (after: string) => {
    if (!inRange(after)) return undefined;
    const { last } = await list(after, 1);
    return last !== "" && inRange(last) ? last : undefined;
  };
  let previous: Run | undefined;
  for (let after = from; ;) {
    const page = await list(after, pageSize);
    const entries = page.entries.filter((entry) => inRange(entry.key));
    if (!page.truncated || page.last === end || !inRange(page.last)) {
      return previous ? { after: previous.after, entries: previous.entries.concat(entries) } : { after, entries };
    }
    const leap = await lastBranch(next, prefix, page.last);
    const leaps = compareKeys(leap, page.last) > 0;
    previous = leaps ? undefined : { after, entries };
    after = leaps ? leap : page.last;
  }
}

/**
 * Finds the first character in which the last key differs from `key`, and returns the place just
 * before all keys that begin like the last key up to and including that character.
 */
async function lastBranch(next: (after: string) => Promise<string | undefined>, prefix: string, key: string) {
  const characters = [...key];
  const head = (length: number) => characters.slice(0, length).join("");
  let found: string | undefined;
  let position = [...prefix].length;
  for (let limit = characters.length; position < limit;) {
    const middle = (position + limit) >> 1;
    const later = await next(head(middle + 1) + highest);
    if (later === undefined) position = middle + 1;
    else [limit, found] = [middle, later];
  }
  if (found === undefined) return key;

  const codeIn = (text: string) => [...text][position]?.codePointAt(0) ?? 0;
  let low = codeIn(found);
  for (let high = 0x10ffff; low < high;) {
    // Most keys are ASCII, so the first probe separates it from the rest of Unicode.
    const middle = low < 0x7f && high > 0x7f ? 0x7f : (low + high) >> 1;
    const later = await next(past(head(position), middle));
    if (later === undefined) high = middle;
    else low = Math.max(middle + 1, codeIn(later));
  }
  return low === 0 ? key : past(head(position), low - 1);
}
