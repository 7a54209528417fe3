import { count, visible } from "../../../lib/format";
import { Icon } from "../../../ui/Icon";
import { Name } from "../../../ui/Values";
import { describeTotals, type Totals } from "../find";
import { iconOf } from "../icons";
import { nameOf } from "../keys";
import type { Selection } from "./selection";

const namesMax = 4;

/** The name of the selected object or folder, if there is exactly one. */
export function onlyName({ folder, entries, prefixes }: Selection): string | undefined {
  const key = entries[0]?.key ?? prefixes[0] ?? folder;
  const isFilter = prefixes.length > 0 && !key.endsWith("/");
  return key === folder || isFilter || entries.length + prefixes.length > 1 ? undefined : nameOf(key);
}

/** Says what an action will apply to. */
export function Summary({ selection, totals }: { selection: Selection; totals?: Totals }) {
  const { bucket, folder, entries, prefixes } = selection;
  const more = prefixes.length + entries.length - namesMax;
  const rows = [
    ...prefixes.slice(0, namesMax).map((prefix) => {
      const whole = prefix === folder || !prefix.endsWith("/");
      const label = `${prefix === folder ? "Everything in" : "Everything that begins with"} ${bucket}/${prefix}`;
      return (
        <li key={`/${prefix}`} class="row">
          <Icon icon={iconOf("/")} />
          {whole ? <span>{visible(label)}</span> : <Name value={prefix.slice(folder.length)} />}
        </li>
      );
    }),
    ...entries.slice(0, namesMax).map(({ key }) => (
      <li key={`.${key}`} class="row">
        <Icon icon={iconOf(key)} />
        <Name value={key.slice(folder.length) || key} />
      </li>
    )),
  ];
  return (
    <div class="selection-summary">
      <ul>
        {rows.slice(0, namesMax)}
        {more > 0 && <li class="muted">and {count(more)} more</li>}
      </ul>
      {totals && <p class="muted small tabular">{describeTotals(totals)}</p>}
    </div>
  );
}

/** The number of objects for a progress bar, if the count has ended. */
export const knownTotal = (totals: Totals) => (totals.state === "complete" ? totals.objects : undefined);
