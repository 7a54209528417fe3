// The temporary log level.
import { SlidersHorizontal } from "lucide";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { duration } from "../../lib/format";
import { useStatus } from "../../lib/health";
import type { LogLevelRequest } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Choice, Field, Select } from "../../ui/Field";
import { Notice } from "../../ui/States";

/** Fails unless all nodes took the change. */
async function setLevel(request: Partial<LogLevelRequest>): Promise<void> {
  const { nodes, missing } = await op("log/level", request);
  if (missing.length === 0) return;
  const unchanged = missing.map(({ node, reason }) => `${node} (${reason})`).join(", ");
  throw new Error(`Changed on ${nodes.map((n) => n.node).join(", ") || "no node"}, but not on ${unchanged}.`);
}

function ChangeLevel({ nodes }: { nodes: string[] }) {
  const [level, setChoice] = useState("debug");
  const [minutes, setMinutes] = useState("10");
  const [node, setNode] = useState("");
  return (
    <FormDialog
      title="Change the log level"
      submit="Change level"
      done="The log level was changed"
      command={minikv(["log", "level", level], { for: `${minutes}m`, node: node || undefined })}
      onSubmit={() => setLevel({ level, seconds: Number(minutes) * 60, node: node || undefined })}
    >
      <Choice
        label="Level"
        value={level}
        onChange={setChoice}
        options={[
          ["debug", "Debug", "Everything, including health checks and retries."],
          ["info", "Info", "Each request, and changes in the cluster."],
          ["warn", "Warn", "Only warnings and errors."],
          ["error", "Error", "Only errors."],
        ]}
      />
      <Field label="Duration" hint="After this time or a restart, each node returns to its log-level setting.">
        <Select
          value={minutes}
          onChange={setMinutes}
          options={[1, 10, 60, 360, 1440].map((m) => [String(m), duration(m * 60)])}
        />
      </Field>
      {nodes.length > 1 && (
        <Field label="Node">
          <Select value={node} onChange={setNode} options={[["", "All nodes"], ...nodes.map((n) => [n, n] as const)]} />
        </Field>
      )}
    </FormDialog>
  );
}

export function ChangeLevelButton() {
  const nodes = useStatus().data?.nodes.map((n) => n.node) ?? [];
  return (
    <Button icon={SlidersHorizontal} needs="root" onClick={() => openDialog(<ChangeLevel nodes={nodes} />)}>
      Change level
    </Button>
  );
}

function resetLevel() {
  openDialog(
    <FormDialog
      title="Reset the log level"
      submit="Reset level"
      done="The configured log level applies again"
      command={minikv(["log", "level", "reset"])}
      onSubmit={() => setLevel({ level: "reset" })}
    >
      <p>Each node returns to its log-level setting now.</p>
    </FormDialog>,
  );
}

/** Shows the nodes whose level is temporary. The stream below it reports nodes that do not answer. */
export function TemporaryLevels() {
  const query = useQuery((signal) => op("log/levels", {}, signal), [], { poll: 5000 });
  const changed = query.error === undefined ? (query.data?.nodes.filter((n) => n.until) ?? []) : [];
  if (changed.length === 0) return null;
  const byChange = Map.groupBy(changed, (n) => {
    const until = new Date(n.until ?? 0).toLocaleTimeString("en-GB", { timeStyle: "short" });
    return `The level is ${n.level} until ${until}`;
  });
  const reset = (
    <Button needs="root" onClick={resetLevel}>
      Reset
    </Button>
  );
  return (
    <Notice action={reset}>
      {[...byChange].map(([change, nodes]) => (
        <p key={change}>
          {change} on {nodes.map((n) => n.node).join(", ")}.
        </p>
      ))}
    </Notice>
  );
}
