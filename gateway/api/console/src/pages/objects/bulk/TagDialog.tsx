import { useState } from "preact/hooks";
import { FormDialog } from "../../../ui/Dialog";
import { Choice, type Pair, Pairs } from "../../../ui/Field";
import { tagCommands } from "../commands";
import { useTotals } from "../find";
import { getTags, putTags } from "../store";
import { startJob } from "./JobDialog";
import type { Job } from "./job";
import { knownTotal, Summary } from "./Summary";
import { type Selection, walkObjects } from "./selection";
import { Changes, scopeOf, undoPeriod, withUndo } from "./undo";

/** Throws if the store would refuse these tags for every object. */
export function checkTags(tags: Pair[]): void {
  if (tags.length > 10) throw new Error(`An object can have at most 10 tags, not ${tags.length}.`);
  const twice = tags.find(([name], i) => tags.findIndex(([other]) => other === name) < i);
  if (twice) throw new Error(`The tag "${twice[0]}" appears twice. Remove one of them.`);
}

async function runTagging(
  job: Job,
  selection: Selection,
  tags: Pair[],
  keepOthers: boolean,
  changes: Changes,
): Promise<void> {
  for await (const entries of walkObjects(selection, job.signal)) {
    await job.each(entries, async ({ key }) => {
      const object = { bucket: selection.bucket, key };
      const old = keepOthers ? await getTags(object) : [];
      await putTags(object, [...new Map([...old, ...tags])]);
      changes.add(key);
      return "done";
    });
  }
}

export function TagDialog({ selection }: { selection: Selection }) {
  const [tags, setTags] = useState<Pair[]>([["", ""]]);
  const [mode, setMode] = useState<"add" | "replace">("add");
  const totals = useTotals(selection);
  const submit = async () => {
    checkTags(tags);
    if (mode === "add" && tags.length === 0) throw new Error("Add at least one tag.");
    const changes = new Changes(scopeOf(selection));
    const work = (job: Job) => runTagging(job, selection, tags, mode === "add", changes);
    const spec = { doing: "Tagging", did: "Tagged", total: knownTotal(totals), work };
    startJob((await undoPeriod(changes.scope)) > 0 ? withUndo(spec, [changes]) : spec);
  };
  return (
    <FormDialog
      title="Tag"
      submit="Apply tags"
      onSubmit={submit}
      command={() => tagCommands(selection, tags, mode === "add")}
    >
      <Summary selection={selection} totals={totals} />
      <Pairs label="Tags" noun="tag" value={tags} onChange={setTags} />
      <Choice
        label="Existing tags"
        value={mode}
        onChange={setMode}
        options={[
          ["add", "Keep them", "A tag with the same name gets the new value."],
          ["replace", "Remove them", "The objects get exactly the tags above."],
        ]}
      />
    </FormDialog>
  );
}
