// The character encodings and the compression in which people save text.

export type Encoding = "UTF-8" | "UTF-16LE" | "UTF-16BE" | "Windows-1252";

/** Recognizes UTF-16 by its byte order mark, or by the zero bytes of mostly Latin text. */
function candidates(bytes: Uint8Array): Encoding[] {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return ["UTF-16LE"];
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return ["UTF-16BE"];
  const start = bytes.subarray(0, 512);
  const zeroAt = (parity: number) => start.filter((byte, i) => !byte && i % 2 === parity).length > start.length / 3;
  if (zeroAt(1)) return ["UTF-16LE"];
  return zeroAt(0) ? ["UTF-16BE"] : ["UTF-8", "Windows-1252"];
}

/** Almost any bytes are valid in encodings other than UTF-8, so control characters tell data from text. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what it looks for
const controls = /[\0-\x08\x0e-\x19\x1c-\x1f]/;

/** Returns undefined unless the bytes are a text or its start. A byte order mark stays in the text. */
export function decode(bytes: Uint8Array, whole: boolean): { text: string; encoding: Encoding } | undefined {
  for (const encoding of candidates(bytes)) {
    try {
      const text = new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes, { stream: !whole });
      return (encoding === "UTF-8" ? text.includes("\0") : controls.test(text)) ? undefined : { text, encoding };
    } catch {
      // The bytes are not valid in this encoding.
    }
  }
  return undefined;
}

/** The reverse of decode. It throws if the encoding lacks a character. */
export function encode(text: string, encoding: Encoding): BlobPart {
  if (encoding === "UTF-8") return text;
  if (encoding === "Windows-1252") {
    const characters = new TextDecoder(encoding).decode(Uint8Array.from({ length: 256 }, (_, byte) => byte));
    return Uint8Array.from(text, (c) => {
      const byte = characters.indexOf(c);
      if (byte < 0) throw new Error(`${encoding} has no character "${c}". Remove it, or save the text as UTF-8.`);
      return byte;
    });
  }
  const units = new DataView(new ArrayBuffer(2 * text.length));
  for (let i = 0; i < text.length; i++) units.setUint16(2 * i, text.charCodeAt(i), encoding === "UTF-16LE");
  return units;
}

export const isGzip = (bytes: Uint8Array): boolean => bytes[0] === 0x1f && bytes[1] === 0x8b;

/** The browser expands each piece of input at once, to as much as 1,032 times its size. */
const pieceBytes = 1024;

/** Decompresses at most `limit` bytes. Of input that is cut off or damaged, it returns the start. */
export async function gunzip(input: Uint8Array, limit: number): Promise<{ bytes: Uint8Array; whole: boolean }> {
  let offset = 0;
  const pieces = new ReadableStream<BufferSource>({
    pull(controller) {
      if (offset >= input.length) return controller.close();
      controller.enqueue(input.slice(offset, offset + pieceBytes));
      offset += pieceBytes;
    },
  });
  const reader = pieces.pipeThrough(new DecompressionStream("gzip")).getReader();
  const bytes = new Uint8Array(limit);
  for (let length = 0; length <= limit;) {
    const next = await reader.read().catch(() => undefined);
    if (!next || next.done) return { bytes: bytes.subarray(0, length), whole: !!next };
    bytes.set(next.value.subarray(0, limit - length), length);
    length += next.value.length;
  }
  await reader.cancel().catch(() => {});
  return { bytes, whole: false };
}
