// Tables in text files, as spreadsheets export them.

/** If several fit equally well, the first wins: commas also occur in numbers such as 1,50. */
export const separators: [string, string][] = [
  ["\t", "Tab"],
  [";", "Semicolon"],
  [",", "Comma"],
  ["|", "Bar"],
];

/** A byte order mark, and the line with which a file can name its separator for Excel. */
const preamble = /^\ufeff?(?:sep=([\t;,|])[\r\n])?/i;

/** Returns the separator that divides the most of the first records into the same number of fields. */
export function detectSeparator(text: string, fallback: string): string {
  let best = { separator: fallback, records: 0 };
  for (const [separator] of separators) {
    const divided = parseCSV(text.slice(0, 1 << 16), separator, 50).filter((record) => record.length > 1);
    for (const { length } of Map.groupBy(divided, (record) => record.length).values()) {
      if (length > best.records) best = { separator, records: length };
    }
  }
  return preamble.exec(text)?.[1] ?? best.separator;
}

/** Reads up to `limit` records of RFC 4180, with any line ending. It skips empty lines. */
export function parseCSV(text: string, separator: string, limit: number): string[][] {
  const records: string[][] = [];
  const record: string[] = [];
  let field = "";
  let quoted = false;
  for (let i = preamble.exec(text)?.[0].length ?? 0; i < text.length && records.length < limit; i++) {
    const c = text[i];
    if (quoted && c === '"' && text[i + 1] === '"') field += text[i++];
    else if (c === '"' && (quoted || field === "")) quoted = !quoted;
    else if (quoted || (c !== separator && c !== "\n" && c !== "\r")) field += c;
    else if (c === separator || record.length > 0 || field !== "") {
      record.push(field);
      field = "";
      if (c !== separator) records.push(record.splice(0));
    }
  }
  return record.length > 0 || field !== "" ? [...records, [...record, field]] : records;
}
