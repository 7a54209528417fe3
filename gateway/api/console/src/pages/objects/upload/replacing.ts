// Undo for the objects that an upload replaces. New objects stay.

import { plural, visible } from "../../../lib/format";
import { toast } from "../../../ui/Toast";
import { undoOf } from "../bulk/JobDialog";
import { beginUndo, Changes, changedMax } from "../bulk/undo";
import type { BatchRecord } from "./journal";

export interface Replacing {
  /** Records a key that was written. `existed` is set if it is known to have replaced an object. */
  add(key: string, existed: boolean): void;
  /** Does nothing if no key was written since its last call. */
  offerUndo(): Promise<void>;
}

/** Call this before the first object is replaced. It returns nothing if the user could not undo that. */
export async function beginReplacing({ bucket, folder, names }: BatchRecord): Promise<Replacing | undefined> {
  const paths = names.map((name) => folder + name);
  const [keys, prefixes] = [paths.filter((path) => !path.endsWith("/")), paths.filter((path) => path.endsWith("/"))];
  const changes = new Changes({ bucket, keys, prefixes, keep_new: true });
  const undo = await beginUndo(changes);
  if (!undo) return undefined;
  let first = "";
  let offered = 0;
  return {
    add(key, existed) {
      changes.add(key);
      if (existed) first ||= key;
    },
    async offerUndo() {
      const { size } = changes.keys;
      if (size === offered) return;
      offered = size;
      const action = first && size <= changedMax && (await undoOf({ undo }));
      // Uploads after the decision are unconditional, so it is unknown which of them replaced an object.
      const others =
        size > 1 ? ` and uploaded ${plural(size - 1, "more file")}. Undo restores every replaced object.` : "";
      if (action) toast(`Replaced ${visible(first)}${others}`, "good", action);
    },
  };
}
