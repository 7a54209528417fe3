// The choice of which deletions an undelete reverts.
import { useState } from "preact/hooks";
import { exactTime, inputTime, plural, zoneName } from "../../lib/format";
import { Field, Input, Select } from "../../ui/Field";
import { Notice } from "../../ui/States";

/** As in the timeline, a longer pause separates two deletions. */
const gapMs = 10_000;
const choicesMax = 10;

/**
 * Returns the chosen time, which is 0 for all deletions, and the fields that choose it. `times` are
 * those of all deletions, if they are known. With `latest`, the default is the last run of them.
 */
export function useDeletedSince(times: number[] | undefined, latest: boolean) {
  const sorted = times?.toSorted((a, b) => b - a) ?? [];
  const runs = sorted.flatMap((ms, i) => (ms - (sorted[i + 1] ?? ms) > gapMs ? [{ ms, objects: i + 1 }] : []));
  const options = runs
    .slice(0, choicesMax)
    .map(({ ms, objects }): [string, string] => [
      String(ms - (ms % 1000)),
      `${exactTime(ms)} (${plural(objects, "object")})`,
    ]);
  const [chosen, setChosen] = useState<string>();
  const [typed, setTyped] = useState(() => inputTime(Date.now() - 600_000));
  const choice = chosen ?? ((latest && options[0]?.[0]) || "0");
  const since = choice === "typed" ? new Date(typed).getTime() || 0 : Number(choice);
  const left = sorted.filter((ms) => ms < since).length;
  const fields = (
    <>
      <div class="columns fields">
        <Field label="Deleted since">
          <Select
            value={choice}
            onChange={setChosen}
            options={[
              ...options,
              ["0", times ? `Any time (${plural(times.length, "object")})` : "Any time"],
              ["typed", "Another time"],
            ]}
          />
        </Field>
        {choice === "typed" && (
          <Field label={`Time (${zoneName()})`}>
            <Input type="datetime-local" step={1} required value={typed} onChange={setTyped} />
          </Field>
        )}
      </div>
      {left > 0 && (
        <Notice>
          {plural(left, "object that was deleted earlier stays", "objects that were deleted earlier stay")} deleted.
        </Notice>
      )}
    </>
  );
  return { since, fields };
}
