// The dialogs that change the disks of a node.
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, plural, visible } from "../../lib/format";
import type { Disk } from "../../lib/ops.gen";
import { FormDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input, Select } from "../../ui/Field";
import { Notice } from "../../ui/States";
import { toast } from "../../ui/Toast";

interface AddProps {
  /** The nodes to choose from; none for a single process. */
  nodes: string[];
  /** The disk to replace, or the directory to use. */
  disk?: Disk;
  replace?: boolean;
}

export function AddDisk({ nodes, disk, replace }: AddProps) {
  const [path, setPath] = useState(disk && !(replace && disk.health === "up") ? disk.path : "");
  const [node, setNode] = useState(nodes.length > 0 ? (disk?.node ?? nodes[0]) : undefined);
  const old = replace ? disk?.number : undefined;
  return (
    <FormDialog
      title={old ? `Replace disk ${old}` : "Add a disk"}
      submit={old ? "Replace disk" : "Add disk"}
      done="Added the disk"
      onSubmit={() => op("disk/add", { path, node, replace: old })}
      command={minikv(["disk", "add", path || "PATH"], { node, replace: old })}
    >
      <p>
        {old
          ? `Mount an empty disk first, at the old path or another one. The data of disk ${old} is rebuilt or moved, and it then leaves the list.`
          : "Mount an empty disk of any size first. It is formatted for this store, and gets its share of the data."}
      </p>
      {node !== undefined && (
        <Field label="Node">
          <Select value={node} onChange={setNode} options={nodes.map((name) => [name, name])} />
        </Field>
      )}
      <Field label="Directory on the server" hint="Also add it to the server's --data flags.">
        <Input value={path} onChange={setPath} placeholder="/mnt/disk5" mono required />
      </Field>
    </FormDialog>
  );
}

export function DrainDisk({ disk: { number, path, used } }: { disk: Disk }) {
  return (
    <FormDialog
      title={`Drain disk ${number}`}
      submit="Drain"
      done={`Draining disk ${number}`}
      onSubmit={() => op("disk/drain", { disk: String(number) })}
      command={minikv(["disk", "drain", String(number)])}
    >
      <p>
        The data on <code>{visible(path)}</code> ({bytes(used)}) moves to the other disks, while the store keeps
        serving. When the disk is empty, you can remove it.
      </p>
      <p>This needs a spare disk: the others must be enough for every replica and every piece.</p>
    </FormDialog>
  );
}

export function RemoveDisk({ disk: { number, id, path, shards } }: { disk: Disk }) {
  const [force, setForce] = useState(false);
  const disk = String(number || id);
  const remove = async () => {
    const { lost } = await op("disk/remove", { disk, force });
    if (lost?.blobs) {
      toast(`${plural(lost.blobs, "blob")} needed that disk. Run a verification to list the damaged objects.`, "bad");
    }
  };
  return (
    <FormDialog
      title={`Remove disk ${disk}`}
      submit="Remove disk"
      danger
      confirm={`disk ${disk}`}
      done={`Removed disk ${disk}. Take its path out of --data.`}
      onSubmit={remove}
      command={minikv(["disk", "remove", disk], { force })}
    >
      <p>
        The store stops using <code>{visible(path)}</code>. The disk is not erased, and still holds the encryption keys.
      </p>
      {shards > 0 && (
        <>
          <Notice tone="warn">It still holds {plural(shards, "shard")}. Drain or replace it first.</Notice>
          <Checkbox
            label="Remove it even if it holds data"
            hint="Its data is rebuilt from the other disks. Data that cannot be rebuilt is lost."
            value={force}
            onChange={setForce}
          />
        </>
      )}
    </FormDialog>
  );
}
