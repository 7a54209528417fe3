// Text in HTTP headers. The browser reads and writes each byte of a header as one character.

export const fromHeader = (value: string): string =>
  new TextDecoder().decode(Uint8Array.from(value, (c) => c.charCodeAt(0)));

export const toHeader = (text: string): string => String.fromCharCode(...new TextEncoder().encode(text));

/** Decodes user metadata, which has RFC 2047 encoded words unless it is printable ASCII. */
export function fromMetadata(value: string): string {
  const word = /=\?UTF-8\?([BQ])\?([^?]*)\?=(?: (?==\?))?/gi;
  const unquote = (text: string) =>
    text
      .replaceAll("_", " ")
      .replace(/=([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  try {
    return fromHeader(
      value.replace(word, (_, kind: string, text: string) => (/b/i.test(kind) ? atob(text) : unquote(text))),
    );
  } catch {
    return value;
  }
}

export function toMetadata(text: string): string {
  const plain = /^[ -~]*$/.test(text) && !text.includes("=?") && text === text.trim();
  return plain ? text : `=?UTF-8?B?${btoa(toHeader(text))}?=`;
}
