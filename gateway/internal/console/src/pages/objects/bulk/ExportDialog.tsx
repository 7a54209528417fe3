// Saves the listing of a selection as a CSV file.

import { count } from "../../../lib/format";
import { FormDialog } from "../../../ui/Dialog";
import { findCommand, objectCommand } from "../commands";
import { zipName } from "../download";
import { useTotals } from "../find";
import { startJob } from "./JobDialog";
import type { Job } from "./job";
import { knownTotal, Summary } from "./Summary";
import { objectsOf, type Selection, walkObjects } from "./selection";

/** The file is built in memory, and spreadsheets hold no more rows. */
const rowsMax = 1_000_000;

/**
 * Quotes a key, and keeps a spreadsheet from running it as a formula. One that splits at semicolons,
 * tabs or line ends may begin a cell there too.
 */
const cell = (key: string) =>
  `"${key.replace(/(^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])/g, "$1'").replaceAll('"', '""')}"`;

async function runExport(job: Job, selection: Selection): Promise<void> {
  // Without the byte order mark, Excel does not read the file as UTF-8.
  const parts = ["\ufeffKey,Size in bytes,Modified (UTC)\r\n"];
  for await (const entries of walkObjects(selection, job.signal)) {
    parts.push(
      entries.map(({ key, size, modified }) => `${cell(key)},${size},${new Date(modified).toISOString()}\r\n`).join(""),
    );
    job.count("done", entries.length);
    if (job.progress.peek().done > rowsMax)
      throw new Error(`No file was saved, because there are more than ${count(rowsMax)} objects. Use minikv find.`);
  }
  const href = URL.createObjectURL(new Blob(parts, { type: "text/csv" }));
  Object.assign(document.createElement("a"), { href, download: zipName(selection).replace(/zip$/, "csv") }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export function ExportDialog({ selection }: { selection: Selection }) {
  const { bucket, prefixes } = selection;
  const totals = useTotals(selection);
  const submit = async () =>
    startJob({ doing: "Listing", did: "Listed", total: knownTotal(totals), work: (job) => runExport(job, selection) });
  const command = () => [
    ...objectsOf(selection).map(({ key }) => objectCommand("head-object", { bucket, key })),
    ...prefixes.map((prefix) => findCommand({ bucket, prefix })),
  ];
  return (
    <FormDialog title="Export as CSV" submit="Export" onSubmit={submit} command={command}>
      <Summary selection={selection} totals={totals} />
      <p>The file has the key, the size and the time of each object, also of those in subfolders.</p>
      <p class="hint">A key that a spreadsheet would take for a formula gets an apostrophe in front.</p>
    </FormDialog>
  );
}
