// Numbers, times and names as the console shows them.

const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

export function bytes(n: number): string {
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, Math.abs(n))) / 10));
  const value = n / 1024 ** power;
  return `${value.toFixed(power === 0 || Math.abs(value) >= 100 ? 0 : 1)} ${units[power]}`;
}

/** Reads a size such as "10 GiB" or "500MB". It throws if the text is not a size. */
export function parseBytes(input: string): number {
  const m = /^(\d+(?:\.\d+)?)\s*(?:([kmgtp])(i?))?(b?)$/i.exec(input.trim());
  if (!m) throw new Error(`"${input}" is not a size. Write it like 500 MiB or 10 GB.`);
  const base = m[4] && !m[3] ? 1000 : 1024;
  const size = Number(m[1]) * base ** (m[2] ? "kmgtp".indexOf(m[2].toLowerCase()) + 1 : 0);
  if (size > 0 && size < 1) throw new Error(`"${input}" is less than a byte.`);
  if (size > Number.MAX_SAFE_INTEGER) throw new Error(`"${input}" is too large. The limit is 8 PiB.`);
  return Math.round(size);
}

/** Like parseBytes, for a quota or a weight, where a number without a unit is most likely a mistake. */
export function parseCapacity(input: string): number {
  if (/^[\d.]*[1-9][\d.]*$/.test(input.trim())) throw new Error(`"${input}" has no unit. Write it like 2 TiB.`);
  return parseBytes(input);
}

/** Writes a size so that parseBytes returns exactly the same number. */
export function exactBytes(n: number): string {
  let power = 0;
  while (n > 0 && power < 5 && n % 1024 ** (power + 1) === 0) power++;
  return `${n / 1024 ** power} ${units[power]}`;
}

export const count = (n: number): string => n.toLocaleString("en-US");

/** plural(3, "object") is "3 objects". */
export const plural = (n: number, one: string, many = `${one}s`): string => `${count(n)} ${n === 1 ? one : many}`;

export function duration(seconds: number): string {
  if (seconds < 1) return seconds > 0 ? `${Number((seconds * 1000).toPrecision(2))} ms` : "0 s";
  if (seconds < 59.5) return `${Number(seconds.toPrecision(2))} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  if (minutes < 48 * 60) return `${Math.floor(minutes / 60)} h${minutes % 60 ? ` ${minutes % 60} min` : ""}`;
  return `${count(Math.round(minutes / 1440))} days`;
}

/** Formats a short time, such as a round trip, in milliseconds. */
export function delay(seconds: number): string {
  const ms = 1000 * seconds;
  if (ms >= 10) return `${count(Math.round(ms))} ms`;
  return `${ms.toFixed(ms < 1 ? 2 : 1)} ms`;
}

export type When = Date | string | number;

const relative = new Intl.RelativeTimeFormat("en");
const steps: [Intl.RelativeTimeFormatUnit, number][] = [
  ["year", 365 * 86400],
  ["month", 30 * 86400],
  ["day", 86400],
  ["hour", 3600],
  ["minute", 60],
];

export function relativeTime(when: When): string {
  const seconds = (new Date(when).getTime() - Date.now()) / 1000;
  const step = steps.find(([, length]) => Math.abs(seconds) >= length);
  if (step) return relative.format(Math.round(seconds / step[1]), step[0]);
  return seconds > 5 ? "in under a minute" : "just now";
}

// Every time that the console shows or reads is in the browser's time zone.
const exact = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "long" });

export const exactTime = (when: When): string => exact.format(new Date(when));

const zone = new Intl.DateTimeFormat("en-GB", { timeZoneName: "short" });

/** The name of the time zone at a moment, such as "CET" or "GMT-5". */
export const zoneName = (when: When = Date.now()): string =>
  zone.formatToParts(new Date(when)).find((part) => part.type === "timeZoneName")?.value ?? "";

/** The value of a datetime-local input, with seconds. new Date(value) reads it. */
export function inputTime(when: When): string {
  const date = new Date(when);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** Shows control and bidirectional characters as escapes, so that a name cannot pose as another. */
export const visible = (name: string): string =>
  name.replace(
    /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff\ufffe\uffff]/gu,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
