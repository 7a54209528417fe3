// Saves the listing of a selection as a CSV file.

import { csvCell, saveCSV } from "../../../lib/export";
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

async function runExport(job: Job, selection: Selection): Promise<void> {
  const parts = ["Key,Size in bytes,Modified (UTC)\r\n"];
  for await (const entries of walkObjects(selection, job.signal)) {
    parts.push(
      entries
        .map(({ key, size, modified }) => `${csvCell(key)},${size},${new Date(modified).toISOString()}\r\n`)
        .join(""),
    );
    job.count("done", entries.length);
    if (job.progress.peek().done > rowsMax)
      throw new Error(`No file was saved, because there are more than ${count(rowsMax)} objects. Use minikv find.`);
  }
  saveCSV(zipName(selection).replace(/zip$/, "csv"), parts);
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
