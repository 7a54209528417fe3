// Object keys as folders and names. A key is never normalized: "a/../b" has three elements.

/** The folder that holds a key or folder: "a/" for "a/b" and for "a/b/". */
export function parentOf(key: string): string {
  return key.length < 2 ? "" : key.slice(0, key.lastIndexOf("/", key.length - 2) + 1);
}

/** The last element of a key. That of a folder keeps its slash. */
export const nameOf = (key: string): string => key.slice(parentOf(key).length);

/** The folder in which a prefix ends: "a/" for "a/b" and for "a/". */
export const folderOf = (prefix: string): string => prefix.slice(0, prefix.lastIndexOf("/") + 1);

/** All folders down to this one: "a/" and "a/b/" for "a/b/". */
export function ancestorsOf(folder: string): string[] {
  return [...folder.matchAll(/\//g)].map((slash) => folder.slice(0, slash.index + 1));
}

export const extensionOf = (key: string): string => /\.([^./]+)$/.exec(key)?.[1]?.toLowerCase() ?? "";

/** Compares in the order of listings, which is that of UTF-8 and not that of JavaScript. */
export function compareKeys(a: string, b: string): number {
  for (let i = 0; i < a.length && i < b.length; i++) {
    if (a[i] !== b[i]) return (a.codePointAt(i) ?? 0) - (b.codePointAt(i) ?? 0);
  }
  return a.length - b.length;
}

const keyBytesMax = 1024;

/** Says why the store would refuse the key, or returns "". */
export function keyProblem(key: string): string {
  const length = new TextEncoder().encode(key).length;
  if (length <= keyBytesMax) return "";
  return `The full key has ${length.toLocaleString("en")} bytes. Shorten it to 1,024 or fewer.`;
}
