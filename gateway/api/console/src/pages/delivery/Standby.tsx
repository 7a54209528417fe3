// The role of a bucket in a pair of a primary and a standby. Roles change only by commands.
import { minikv } from "../../lib/command";
import type { Pair } from "../../lib/ops.gen";
import { Button } from "../../ui/Button";
import { showCommands } from "../../ui/Dialog";
import { Notice } from "../../ui/States";
import { Time } from "../../ui/Values";

const roles: Record<string, [title: string, text: string]> = {
  primary: ["This bucket is the primary", "It accepts writes, and sends them to its standby."],
  standby: ["This bucket is the standby", "It is read-only, and receives the writes of its primary."],
  leaving: ["A switch is in progress", "The bucket is read-only. If the switch was interrupted, run it again."],
  cutting: ["A consistent promotion is in progress", "Clients get 503 until its keys have gone back."],
  diverged: [
    "This bucket has diverged",
    "It is read-only. Rejoin it as the standby, or promote it if the other site is not the primary.",
  ],
};

function commandsOf({ bucket, role, cutting }: Pair) {
  const command = (label: string, verb: string, flags = {}) => ({
    label,
    command: minikv(["replicate", verb, bucket], flags),
  });
  if (cutting) {
    return [
      command("Follow the promotion", "promote"),
      command("Abandon it, with mixed objects", "promote", { force: true }),
    ];
  }
  const takeOver = command("Make this site the primary, if the other one is not", "promote", { force: true });
  const promote = [
    command("Unplanned failover to the last complete moment", "promote"),
    command("Unplanned failover with all writes that have arrived, in any order", "promote", {
      "consistent=false": true,
    }),
  ];
  const rejoin = [
    command("List the writes that the other site lacks", "rejoin", { "dry-run": true }),
    command("Save those writes, and become the standby", "rejoin"),
  ];
  return [
    ...(role === "diverged" ? [...rejoin, takeOver] : [command("Planned switch, which loses no write", "switch")]),
    ...(role === "leaving" ? [command("Cancel an interrupted switch", "switch", { cancel: true })] : []),
    ...(role === "standby" ? promote : []),
    command("End the pair at this site, and drop unsent changes", "unpair", { yes: true }),
  ];
}

export function Role({ pair }: { pair: Pair }) {
  const [title, text] = roles[pair.cutting ? "cutting" : pair.role] ?? [pair.role, ""];
  const stuck = pair.role === "leaving" || pair.role === "diverged" || pair.handover || pair.cutting;
  return (
    <Notice tone={stuck ? "warn" : "info"} title={title}>
      <p>
        {text}
        {pair.rolled_back && " This site was rolled back to an earlier state."}
        {pair.handover && " The other site has not confirmed the switch: run it again."}
        {pair.waiting && " It waits for minikv replicate primary at the other site."}
        {pair.incomplete && " The standby does not have all existing objects yet."} It got this role{" "}
        <Time value={pair.since_ms} />, in term {pair.term}.
        {pair.saved_in && ` The last rejoin saved writes in the bucket ${pair.saved_in}.`}
      </p>
      {!!pair.complete_ms && (
        <p>
          Complete up to: <Time value={pair.complete_ms} />
        </p>
      )}
      <div>
        <Button onClick={() => showCommands(commandsOf(pair))}>Failover commands</Button>
      </div>
    </Notice>
  );
}
