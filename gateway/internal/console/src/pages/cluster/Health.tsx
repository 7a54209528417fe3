// Why the store is not healthy, and what to do about it.
import type { StatusAnswer } from "../../lib/ops.gen";
import { Notice } from "../../ui/States";

export const sentence = (text: string): string => {
  // Node and setting names keep their case, so only ordinary first words are capitalized.
  const capitalized = text.replace(/^[a-z]+(?= )/, (word) => word.charAt(0).toUpperCase() + word.slice(1));
  return /[.!?]$/.test(text) ? capitalized : `${capitalized}.`;
};

/** General advice for the conditions whose reasons name no remedy themselves. */
function remedies({ nodes, volumes, coordinators, counts, differences }: StatusAnswer): string[] {
  const down = nodes.filter((n) => !n.up).map((n) => n.node);
  const full = volumes.some((v) => v.full) || coordinators.some((c) => c.storage_full);
  return [
    down.length > 0 &&
      `Start ${down.join(", ")} again, or check the network to ${down.length > 1 ? "them" : "it"}. A node that is gone for good can be removed on the Nodes page.`,
    full &&
      "Delete objects, enlarge the disk, or add a disk or a node. Compaction, on the Maintenance page, frees the space of deleted data.",
    volumes.some((v) => v.damaged > 0) &&
      "Run a deep verification with repair on the Maintenance page, and check the disk.",
    !!counts?.under_replicated &&
      down.length === 0 &&
      "Missing replicas are repaired automatically. Start a repair on the Maintenance page to do it at once.",
    !!differences?.length && "Compare the nodes on the Settings page, correct the value, and restart the node.",
    nodes.some((n) => n.keyring) && "Unlock the key ring on the Encryption page.",
  ].filter((line) => typeof line === "string");
}

export function Health({ status }: { status: StatusAnswer }) {
  const unavailable = status.health === "unavailable";
  const advice = remedies(status);
  const list = (lines: string[]) => (
    <ul>
      {lines.map((line) => (
        <li key={line}>{sentence(line)}</li>
      ))}
    </ul>
  );
  return (
    <>
      {status.health !== "healthy" && (
        <Notice
          tone={unavailable ? "bad" : "warn"}
          title={
            unavailable
              ? "The store is unavailable: some or all requests fail"
              : "The store is degraded, but serves all requests"
          }
        >
          {list(status.reasons)}
          {advice.length > 0 && <strong>What to do</strong>}
          {advice.length > 0 && list(advice)}
        </Notice>
      )}
      {status.notes && status.notes.length > 0 && (
        <Notice>
          {status.notes.map((note) => (
            <p key={note}>{sentence(note)}</p>
          ))}
        </Notice>
      )}
    </>
  );
}
