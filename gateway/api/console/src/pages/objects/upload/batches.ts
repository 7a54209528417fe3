// Which uploads a closed or reloaded page has left unfinished, and how a new upload takes them over.

import { signal } from "@preact/signals";
import { visible } from "../../../lib/format";
import { messageOf, storageKey } from "../../../lib/http";
import { user } from "../../../lib/session";
import { toast } from "../../../ui/Toast";
import { abortMultipart, type Multipart } from "../multipart";
import { topOf } from "./files";
import { type BatchRecord, journal, multipartId } from "./journal";

export const interrupted = signal<BatchRecord[]>([]);

// A batch in the journal is interrupted unless a tab answers that it is running it. Web Locks would
// be simpler, but pages on plain HTTP do not have them.
const running = new Set<string>();
const tabs = new BroadcastChannel(storageKey("uploads"));
const runningElsewhere = new Set<string>();

tabs.onmessage = ({ data }: MessageEvent<"ask" | string[]>) => {
  if (data === "ask") {
    tabs.postMessage([...running]);
    return;
  }
  for (const id of data) runningElsewhere.add(id);
  interrupted.value = interrupted.value.filter(({ id }) => !runningElsewhere.has(id));
};

export async function findInterrupted(): Promise<void> {
  const notOurs = async () =>
    (await journal.all("batches")).filter(({ id, owner }) => owner === user().arn && !running.has(id));
  runningElsewhere.clear();
  if ((await notOurs()).length > 0) {
    tabs.postMessage("ask");
    await new Promise((resolve) => setTimeout(resolve, 300));
  }
  interrupted.value = (await notOurs()).filter(({ id }) => !runningElsewhere.has(id));
}

/** Records a batch. It resumes the interrupted uploads of the same names to the same folder. */
export async function beginBatch(bucket: string, folder: string, names: string[]) {
  await findInterrupted();
  const id = crypto.getRandomValues(new Uint32Array(3)).join("-");
  const record: BatchRecord = { id, owner: user().arn, bucket, folder, names, started: Date.now() };
  running.add(id);
  await journal.put("batches", record);

  const chosen = new Set(names);
  const earlier = interrupted.value.filter(
    (old) => old.bucket === bucket && old.folder === folder && old.names.some((name) => chosen.has(name)),
  );
  for (const old of earlier) {
    for (const multipart of await multipartsOf(old.id)) {
      if (!chosen.has(topOf(multipart.key.slice(folder.length)))) continue;
      await journal.put("multiparts", { ...multipart, id: multipartId(id, multipart.key), batch: id });
      await journal.delete("multiparts", multipart.id);
    }
    const rest = { ...old, names: old.names.filter((name) => !chosen.has(name)) };
    await (rest.names.length > 0 ? journal.put("batches", rest) : journal.delete("batches", old.id));
    interrupted.value = interrupted.value.map((r) => (r.id === old.id ? rest : r)).filter((r) => r.names.length > 0);
  }
  return { record, resumed: earlier.length > 0 };
}

/** Forgets a batch, and frees the parts of its files that were not completed. */
export async function endBatch({ id }: BatchRecord): Promise<void> {
  for (const multipart of await multipartsOf(id)) await discardMultipart(id, multipart);
  await journal.delete("batches", id);
  running.delete(id);
  interrupted.value = interrupted.value.filter((record) => record.id !== id);
}

export async function discardMultipart(batch: string, multipart: Multipart): Promise<void> {
  await journal.delete("multiparts", multipartId(batch, multipart.key));
  await abortMultipart(multipart).catch((error: unknown) => {
    const remedy = "Remove them under Incomplete uploads.";
    toast(`The parts of ${visible(multipart.key)} still use space. ${messageOf(error)} ${remedy}`, "bad");
  });
}

async function multipartsOf(batch: string) {
  return (await journal.all("multiparts")).filter((record) => record.batch === batch);
}
