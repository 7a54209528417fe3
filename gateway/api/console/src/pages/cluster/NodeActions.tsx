// The dialogs that change the cluster's nodes and its Raft group.
import { useRef, useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv, quote } from "../../lib/command";
import { exactBytes, parseCapacity, plural } from "../../lib/format";
import { messageOf } from "../../lib/http";
import type { NodeVolume, StatusAnswer, StatusNode } from "../../lib/ops.gen";
import { CodeBlock } from "../../ui/Command";
import { Dialog, FormDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Notice } from "../../ui/States";
import { toast } from "../../ui/Toast";

/** A node joins by starting, so this dialog writes the command to run on it. */
export function AddNode({ status }: { status: StatusAnswer }) {
  const [name, setName] = useState(`node-${status.nodes.length + 1}`);
  const [address, setAddress] = useState("");
  const [zone, setZone] = useState("");
  const members = status.coordinators.map((c) => c.address).filter(Boolean);
  const words = [
    "--node",
    name,
    "--roles",
    members.length < 3 ? "gateway,coordinator,volume" : "gateway,volume",
    ...(zone ? ["--zone", zone] : []),
    "--rpc",
    address || "HOST:5001",
    "--join",
    members.join(","),
  ];
  return (
    <Dialog title="Add a node" wide>
      <div class="columns fields">
        <Field label="Name">
          <Input value={name} onChange={setName} />
        </Field>
        <Field label="Address for the other nodes">
          <Input value={address} onChange={setAddress} placeholder="HOST:5001" />
        </Field>
        <Field label="Zone">
          <Input value={zone} onChange={setZone} placeholder="Optional, such as a rack" />
        </Field>
      </div>
      <p>
        Run this on the new machine, with the root credentials, the cluster secret and the TLS settings that the other
        nodes have:
      </p>
      <CodeBlock text={`minikv serve ${words.map(quote).join(" ")}`} label="Copy command" />
      <p class="muted">
        The node appears in the list when it has joined, and rebalancing gives it a share of the data.
      </p>
    </Dialog>
  );
}

export function Drain({ node }: { node: string }) {
  return (
    <FormDialog
      title={`Drain ${node}`}
      submit="Drain"
      done={`Draining ${node}`}
      onSubmit={() => op("node/drain", { node })}
      command={minikv(["node", "drain", node])}
    >
      <p>All its shards move to other nodes, while it keeps serving. When it is empty, you can remove it.</p>
    </FormDialog>
  );
}

/** Removes a node's coordinator, if it has one. A member that is down may be known only by its address. */
async function removeCoordinator({ node, address }: StatusNode): Promise<void> {
  try {
    const { members } = await op("raft/list");
    const member = members.find((m) => m.node === node || (address && m.address === address));
    if (member) await op("raft/remove", { member: member.incarnation });
  } catch (error) {
    throw new Error(`${node} has no volumes any more, but its coordinator still votes. ${messageOf(error)}`);
  }
}

export function Remove({ of, volumes }: { of: StatusNode; volumes: NodeVolume[] }) {
  const { node } = of;
  const [force, setForce] = useState(false);
  const shards = volumes.reduce((sum, v) => sum + v.shards, 0);
  const volumesLeft = useRef(volumes.length > 0 || !of.roles?.includes("coordinator") || of.roles.includes("volume"));
  const remove = async () => {
    const lost = volumesLeft.current ? (await op("node/remove", { node, force })).lost : undefined;
    volumesLeft.current = false;
    if (lost?.blobs)
      toast(
        `${plural(lost.blobs, "blob")} existed only on ${node}. Run a verification to list the damaged objects.`,
        "bad",
      );
    await removeCoordinator(of);
  };
  return (
    <FormDialog
      title={`Remove ${node}`}
      submit="Remove node"
      danger
      confirm={node}
      done={of.up ? `Removed ${node}. Stop its process.` : `Removed ${node}.`}
      onSubmit={remove}
      command={minikv(["node", "remove", node], { force })}
    >
      <p>Its volume is rejected if it returns, and its coordinator no longer votes.</p>
      {shards > 0 && (
        <Notice tone="warn">It still holds {plural(shards, "shard")}. Drain it first if it is running.</Notice>
      )}
      <Checkbox
        label="Remove it even if it holds data"
        hint="Its shards are rebuilt from other replicas. Data that exists only there is lost."
        value={force}
        onChange={setForce}
      />
    </FormDialog>
  );
}

export function Weight({ node, current }: { node: string; current: number | null }) {
  const [text, setText] = useState(current === null ? "" : exactBytes(current));
  const weight = () => (text.trim() ? parseCapacity(text) : null);
  return (
    <FormDialog
      title={`Weight of ${node}`}
      submit="Save"
      done="Saved"
      onSubmit={async () => op("node/set-weight", { node, weight: weight() })}
      command={() => minikv(["node", "set-weight", node, String(weight() ?? "auto")])}
    >
      <Field
        label="Weight"
        hint="A size that sets its share of the data. Empty means its disk's capacity, and 0 no data."
      >
        <Input value={text} onChange={setText} placeholder="For example, 4 TiB" />
      </Field>
    </FormDialog>
  );
}

export function AddCoordinator() {
  const [address, setAddress] = useState("");
  return (
    <FormDialog
      title="Add a coordinator"
      submit="Add"
      done="The coordinator votes once it has caught up"
      onSubmit={() => op("raft/add", { address })}
      command={minikv(["raft", "add", address || "HOST:PORT"])}
    >
      <Field label="RPC address" hint="Of a running node with the coordinator role that is not a member.">
        <Input value={address} onChange={setAddress} placeholder="HOST:5001" required />
      </Field>
    </FormDialog>
  );
}

export function RemoveCoordinator({ member }: { member: string }) {
  return (
    <FormDialog
      title={`Remove ${member} from Raft`}
      submit="Remove coordinator"
      danger
      confirm={member}
      done={`${member} no longer votes`}
      onSubmit={() => op("raft/remove", { member })}
      command={minikv(["raft", "remove", member])}
    >
      <p>With fewer coordinators, the cluster may survive fewer failures. The node's other roles continue.</p>
    </FormDialog>
  );
}
