// Undelete in a bucket with versions, which removes delete markers.

import { count, plural } from "../../../lib/format";
import { useRefusal } from "../../../lib/permissions";
import { useQuery } from "../../../lib/query";
import { Button } from "../../../ui/Button";
import { FormDialog, useCloseDialog } from "../../../ui/Dialog";
import type { MenuItem } from "../../../ui/Menu";
import { Loaded, Notice } from "../../../ui/States";
import { Table } from "../../../ui/Table";
import { Name, Size, Time } from "../../../ui/Values";
import { useDeletedSince } from "../../history/DeletedSince";
import { undeleteCommands } from "../commands";
import { startJob } from "./JobDialog";
import { type Hidden, runUndelete, walkHidden } from "./remove";
import { onlyName, Summary } from "./Summary";
import type { Selection } from "./selection";
import { useUncovered } from "./Uncovered";

/** Bounds the listings that a preview needs. */
const pagesMax = 20;

async function preview(selection: Selection, signal?: AbortSignal) {
  const objects: Hidden[] = [];
  let pages = 0;
  for await (const page of walkHidden(selection, signal)) {
    if (pages++ === pagesMax) return { objects, complete: false };
    objects.push(...page.filter(({ size }) => size !== undefined));
  }
  return { objects, complete: true };
}

interface Props {
  selection: Selection;
  /** The undelete of soft delete, which also finds objects whose versions were deleted. */
  kept: MenuItem;
  onSuccess?: () => void;
}

export function UndeleteDialog({ selection, kept, onSuccess }: Props) {
  const close = useCloseDialog();
  const query = useQuery((signal) => preview(selection, signal), [], { manual: true });
  const folders = selection.prefixes.length > 0;
  const oneFolder = folders && onlyName(selection) !== undefined;
  const { since, fields } = useDeletedSince(
    query.data?.complete ? query.data.objects.map(({ deleted }) => deleted) : undefined,
    oneFolder,
  );
  const unmarked = selection.entries.filter((entry) => entry.kind === "marker" && !entry.versionId).length;
  const mayKept = useRefusal(kept.needs) === "";
  const returning = async (signal?: AbortSignal) =>
    (query.data ?? (await preview(selection, signal))).objects.filter(({ deleted }) => deleted >= since);
  const uncovered = useUncovered(selection.bucket, returning, [since]);
  const submit = async () => {
    if (oneFolder && !query.data) throw new Error("The preview is not ready. Check it, and submit again.");
    await uncovered.confirmed();
    startJob({ doing: "Undeleting", did: "Undeleted", work: (job) => runUndelete(job, selection, since), onSuccess });
  };
  const switchToKept = () => {
    close();
    kept.run();
  };
  return (
    <FormDialog
      title="Undelete"
      submit="Undelete"
      wide={folders}
      impact={uncovered.impact}
      onSubmit={submit}
      command={() => undeleteCommands(selection, since)}
    >
      <Summary selection={selection} />
      <p>This removes the delete markers, so each deleted object is back with its newest version.</p>
      {(unmarked > 0 || (folders && mayKept)) && (
        <Notice tone={unmarked > 0 ? "warn" : "info"}>
          <p>
            {unmarked > 0 ? `It leaves out ${plural(unmarked, "object")}` : "It leaves out any objects"} whose versions
            were all deleted.
          </p>
          <div>
            <Button needs={kept.needs} onClick={switchToKept}>
              Undelete from soft delete
            </Button>
          </div>
        </Notice>
      )}
      {folders && fields}
      {folders && (
        <Loaded query={query} rows={3}>
          {({ objects, complete }) => {
            const rows = objects.filter(({ deleted }) => deleted >= since);
            return (
              <>
                <h3>
                  Preview: {!complete && "at least "}
                  {count(rows.length)} undeleted
                </h3>
                {rows.length > 0 && (
                  <div class="card planned">
                    <Table
                      label="Planned changes"
                      rows={rows}
                      rowKey={({ key }) => key}
                      columns={[
                        { title: "Key", cell: ({ key }) => <Name value={key} /> },
                        {
                          title: "Deleted",
                          sort: ({ deleted }) => deleted,
                          cell: ({ deleted }) => <Time value={deleted} />,
                        },
                        { title: "Size", numeric: true, cell: ({ size }) => <Size value={size ?? 0} /> },
                      ]}
                    />
                  </div>
                )}
              </>
            );
          }}
        </Loaded>
      )}
    </FormDialog>
  );
}
