// Why the store is not healthy, and what to do about it.
import type { StatusAnswer, Step } from "../../lib/ops.gen";
import { href, route } from "../../lib/router";
import { CodeBlock } from "../../ui/Command";
import { Notice } from "../../ui/States";

export const sentence = (text: string): string => {
  // Node and setting names keep their case, so only ordinary first words are capitalized.
  const capitalized = text.replace(/^[a-z]+(?= )/, (word) => word.charAt(0).toUpperCase() + word.slice(1));
  return /[.!?]$/.test(text) ? capitalized : `${capitalized}.`;
};

/** General advice for the conditions whose reasons name no remedy themselves. */
function remedies({ nodes, volumes, coordinators, counts, differences, outage }: StatusAnswer): string[] {
  const down = nodes.filter((n) => !n.up && !outage?.nodes.includes(n.node)).map((n) => n.node);
  const full = volumes.some((v) => v.full) || coordinators.some((c) => c.storage_full);
  return [
    down.length > 0 &&
      `Start ${down.join(", ")} again, or check the network to ${down.length > 1 ? "them" : "it"}. A node that is gone for good can be removed on the Nodes page.`,
    full &&
      "Delete objects, enlarge the disk, or add a disk or a node. Compaction, on the Maintenance page, frees the space of deleted data.",
    volumes.some((v) => v.damaged > 0) &&
      "Run a deep verification with repair on the Maintenance page, and check the disk.",
    !!counts?.under_replicated &&
      nodes.every((n) => n.up) &&
      "Missing replicas are repaired automatically. Start a repair on the Maintenance page to do it at once.",
    !!differences?.length && "Compare the nodes on the Settings page, correct the value, and restart the node.",
    nodes.some((n) => n.keyring) && "Unlock the key ring on the Encryption page.",
  ].filter((line) => typeof line === "string");
}

/** The pages that resolve problems, by status code. The first match applies. */
const pages: [codes: RegExp, path: string, label: string][] = [
  [/^(backup-|restore-unfinished)/, "backups", "Backups"],
  [/^(metadata-damaged|volume-damaged|replicas-|data-(lost|unreadable)|objects-|space-)/, "maintenance", "Maintenance"],
  [/^(rebuild-|failure-domain|shards-under|replication-(lowered|below))/, "rebalance", "Rebalancing"],
  [/^(disk-|pool-|volume-(?!unreachable)|metadata-copies)|-full$/, "disks", "Disks and pools"],
  [/^(keyring-|ring-key)/, "encryption", "Encryption"],
  [/^settings-/, "settings", "Settings"],
  [/^more-workers/, "deliveries", "Deliveries"],
  [/^(worker-|staging-|takeover-)/, "log", "Log"],
  [/./, "nodes", "Nodes"],
];

/** A problem's bucket and worker are named only in its message, and a note has no code. */
function pageOf({ code = "", message }: Warning): [path: string[], label: string] | undefined {
  const named = (code.startsWith("origin-") ? /bucket ([\w.-]+)/ : /access logs of bucket ([\w.-]+)/).exec(
    message,
  )?.[1];
  if (named) return [["buckets", named, "settings"], `Settings of ${named}`];
  const bucket = /^(changes|replication|pair|delivery)-/.test(code) && /bucket ([\w.-]+)/.exec(message)?.[1];
  if (bucket) {
    const tab = code === "pair-stuck" || message.includes(" replicate/") ? "Replication" : "Notifications";
    return [["buckets", bucket, tab.toLowerCase()], `${tab} of ${bucket}`];
  }
  const page = pages.find(([codes]) => codes.test(code));
  if (page) return [[page[1]], page[2]];
  if (message.includes("minikv repo ")) return [["backups"], "Backups"];
  if (/minikv (disk|pool|storage) /.test(message)) return [["disks"], "Disks and pools"];
  return /minikv (resume|clock|verify) ?/.test(message) ? [["maintenance"], "Maintenance"] : undefined;
}

interface Warning {
  code?: string;
  message: string;
}

function Linked(warning: Warning) {
  const [path, label] = pageOf(warning) ?? [];
  if (!path || href(path) === href(route.value.path)) return <>{sentence(warning.message)}</>;
  const text = warning.message
    .replace(/: see minikv [\w .-]+$/, "")
    .replace(/^the worker replicate\/\S+/, "the replication");
  return (
    <>
      {sentence(text)} Go to <a href={href(path)}>{label}</a>.
    </>
  );
}

function StepItem({ text, command }: Step) {
  if (!command) return <li>{sentence(text)}</li>;
  return (
    <li>
      {sentence(text).replace(/\.$/, ":")}
      <CodeBlock text={command} label="Copy command" />
    </li>
  );
}

export function Health({ status }: { status: StatusAnswer }) {
  const unavailable = status.health === "unavailable";
  const { outage } = status;
  const problems = status.problems.filter((problem) => !problem.in_outage);
  const steps = [...(outage?.steps ?? []), ...problems.flatMap((problem) => problem.steps ?? [])];
  const advice = remedies(status);
  const hasAdvice = steps.length + advice.length > 0;
  return (
    <>
      {status.health !== "healthy" && (
        <Notice
          tone={unavailable ? "bad" : "warn"}
          title={
            unavailable
              ? "The store is unavailable: some or all requests fail"
              : status.folder_copies
                ? "The store is degraded"
                : "The store is degraded, but serves all requests"
          }
        >
          <ul>
            {outage && <li>{sentence(outage.text)}</li>}
            {problems.map((problem) => (
              <li key={problem.message}>
                <Linked {...problem} />
              </li>
            ))}
          </ul>
          {hasAdvice && <strong>What to do</strong>}
          {hasAdvice && (
            <ul>
              {steps.map((step) => (
                <StepItem key={step.text} {...step} />
              ))}
              {advice.map((line) => (
                <li key={line}>{line}</li>
              ))}
            </ul>
          )}
        </Notice>
      )}
      {status.notes && status.notes.length > 0 && (
        <Notice>
          {status.notes.map((note) => (
            <p key={note}>
              <Linked message={note} />
            </p>
          ))}
        </Notice>
      )}
    </>
  );
}
