// Reads JSON that any writer of the bucket can have stored. A value of another type counts as absent.

export type Fields = Record<string, unknown>;

export const fieldsOf = (value: unknown): Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value) ? (value as Fields) : {};

export const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

export const textOf = (value: unknown): string =>
  typeof value === "string" || typeof value === "number" ? String(value) : "";

/** Returns undefined unless the value is a time in milliseconds that a Date can hold. */
export const timeOf = (value: unknown): number | undefined =>
  typeof value === "number" && !Number.isNaN(new Date(value).getTime()) ? value : undefined;

/** The ids of snapshots have 64 bits, which a number would round, so they become strings. */
export function parseFields(text: string): Fields | undefined {
  try {
    return fieldsOf(JSON.parse(text.replace(/(snapshot-id"\s*:\s*)(-?\d+)(?=\s*[,}])/g, '$1"$2"')));
  } catch {
    return undefined;
  }
}
