// Reading and writing S3's XML.

/** Returns the root element of a document. */
export function parseXML(source: string): Element {
  const doc = new DOMParser().parseFromString(source, "application/xml");
  if (doc.getElementsByTagName("parsererror").length > 0) throw new Error("The server's response is not valid XML.");
  return doc.documentElement;
}

/** Returns the elements at a path of names below the parent. */
export function children(parent: Element | undefined, ...path: string[]): Element[] {
  let found = parent ? [parent] : [];
  for (const name of path) found = found.flatMap((e) => [...e.children].filter((c) => c.localName === name));
  return found;
}

export const child = (parent: Element | undefined, ...path: string[]): Element | undefined =>
  children(parent, ...path)[0];

/** Returns the text of the first element at a path, or "". */
export const text = (parent: Element | undefined, ...path: string[]): string =>
  child(parent, ...path)?.textContent ?? "";

export const texts = (parent: Element | undefined, ...path: string[]): string[] =>
  children(parent, ...path).map((e) => e.textContent ?? "");

export type XMLValue = string | number | boolean | undefined | XMLValue[] | { [name: string]: XMLValue };

export const escapeXML = (value: string): string => value.replace(/[<>&"'\r\n\t]/g, (c) => `&#${c.charCodeAt(0)};`);

/** Writes an element. An array repeats the element, and undefined omits it. */
export function toXML(name: string, value: XMLValue): string {
  if (value === undefined) return "";
  if (Array.isArray(value)) return value.map((item) => toXML(name, item)).join("");
  const content =
    typeof value === "object"
      ? Object.entries(value)
          .map(([n, v]) => toXML(n, v))
          .join("")
      : escapeXML(String(value));
  return `<${name}>${content}</${name}>`;
}
