// Files that the page builds itself.

/**
 * Quotes a value, and keeps a spreadsheet from running it as a formula. One that splits at semicolons,
 * tabs or line ends may begin a cell there too.
 */
export const csvCell = (value: string): string =>
  `"${value.replace(/(^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])/g, "$1'").replaceAll('"', '""')}"`;

export function saveFile(name: string, type: string, parts: string[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Without the byte order mark, Excel does not read the file as UTF-8. */
export const saveCSV = (name: string, parts: string[]): void => saveFile(name, "text/csv", ["\ufeff", ...parts]);
