// The progress of the buckets that are still served from MinIO's data folder.
import { bytes } from "../../lib/format";
import type { FolderCopy } from "../../lib/ops.gen";
import { href } from "../../lib/router";
import { Meter } from "../../ui/Values";

const states: Record<string, string> = {
  scanning: "Scanning",
  waiting: "Waiting",
  copying: "Copying",
  verifying: "Reading the copies back",
  "no-space": "Needs more space",
  held: "Copied, except for losses",
  changed: "Stopped, because the folder has changed",
  failing: "Failing",
  unreadable: "The folder cannot be read",
};

export function FolderCopies({ copies }: { copies: FolderCopy[] }) {
  return (
    <div class="stack">
      {copies.map((c) => (
        <div key={c.bucket} class="stack tight">
          <Meter value={c.copied_bytes} max={c.bytes} label={`Progress of the copy of ${c.bucket}`} />
          <p>
            <a href={href(["buckets", c.bucket, "settings"])}>{c.bucket}</a>: {states[c.state] ?? c.state}{" "}
            {c.bytes > 0 && (
              <span class="muted">
                · {bytes(c.copied_bytes)} of {bytes(c.bytes)}
              </span>
            )}
          </p>
        </div>
      ))}
    </div>
  );
}
