// A bucket's recent deletions and overwrites, grouped by caller and time.
import { Clock, FilePen, History, RotateCw, Trash2, Undo2 } from "lucide";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { bytes, duration, exactTime, relativeTime, visible } from "../../lib/format";
import type { ChangeGroup } from "../../lib/ops.gen";
import { useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { setParams } from "../../lib/router";
import { Button, LinkButton } from "../../ui/Button";
import { Filter } from "../../ui/Field";
import { Icon } from "../../ui/Icon";
import { Card } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Name } from "../../ui/Values";
import { useDebounced } from "../access/useDebounced";
import { folderOf } from "../objects/keys";
import { beforeHref, GroupTitle, isRestoreJob } from "./groups";
import { openRestore } from "./Restore";
import { targetOf, undoRight } from "./state";
import "./history.css";

/** So few groups leave the settings below them in reach. */
const shownAtFirst = 6;

interface Props {
  bucket: string;
  prefix: string;
}

function Group({ bucket, prefix, group }: Props & { group: ChangeGroup }) {
  const { deleted, overwritten, versions, amended, keys, first_ms: first, last_ms: last } = group;
  const folder = folderOf(group.prefix ?? "");
  const removes = deleted + versions > 0;
  const mayBrowse = useRefusal(undoRight("Read", bucket, folder)) === "";
  const facts = [
    exactTime(first),
    last - first >= 2000 && `for ${duration((last - first) / 1000)}`,
    group.bytes > 0 && bytes(group.bytes),
    group.access_key && !isRestoreJob(group) && `access key ${visible(group.access_key)}`,
  ];
  const revert = () =>
    openRestore(
      "Revert changes",
      { bucket, prefix, group: group.id },
      {
        about: (
          <p>
            This reverts <GroupTitle group={group} /> at {exactTime(first)}. The bucket's settings and all other changes
            stay. Objects that are already back, or have changed since, stay as they are, so the preview may count
            fewer.
          </p>
        ),
      },
    );
  return (
    <li>
      <time class="muted small" dateTime={new Date(last).toISOString()}>
        {relativeTime(last)}
      </time>
      <span class={removes ? "timeline-mark removes" : "timeline-mark"}>
        <Icon icon={removes ? Trash2 : FilePen} size={14} />
      </span>
      <div class="timeline-text">
        <p>
          <GroupTitle group={group} />
        </p>
        <p class="muted small">{facts.filter(Boolean).join(" · ")}</p>
        <div class="timeline-keys small">
          {keys.map((key) => (
            <Name key={key} value={key} />
          ))}
          {keys.length === 3 && deleted + overwritten + versions + amended > 3 && <span class="muted">and more</span>}
        </div>
        {group.partial && <p class="small warn">These changes may continue on the page with older changes.</p>}
      </div>
      <div class="row timeline-actions">
        {mayBrowse && (
          <LinkButton kind="quiet" icon={Clock} href={beforeHref(bucket, folder, group)}>
            Browse before
          </LinkButton>
        )}
        <Button icon={Undo2} needs={undoRight("Restore", bucket, group.prefix)} onClick={revert}>
          Revert
        </Button>
      </div>
    </li>
  );
}

function Groups({ bucket, prefix }: Props) {
  const [tokens, setTokens] = useState<string[]>([]);
  const [all, setAll] = useState(false);
  const token = tokens.at(-1);
  const query = useQuery((signal) => op("undo/changes", { bucket, prefix, token }, signal), [token]);
  return (
    <Loaded query={query} rows={3}>
      {({ groups, hidden, next }) => {
        const shown = all ? groups : groups.slice(0, shownAtFirst);
        const folded = shown.length < groups.length;
        const older = () => (folded ? setAll(true) : next && setTokens([...tokens, next]));
        return (
          <>
            {hidden && <Notice>A policy denies you some keys. Their changes are neither shown nor reverted.</Notice>}
            {groups.length > 0 ? (
              <ol class="timeline">
                {shown.map((group) => (
                  <Group key={group.id} bucket={bucket} prefix={prefix} group={group} />
                ))}
              </ol>
            ) : (
              <Empty
                icon={History}
                title={next || token ? "Nothing in this part of the history" : "No recent deletions or overwrites"}
              >
                Changes of {visible(targetOf(bucket, prefix))} appear here for as long as soft delete keeps them.
              </Empty>
            )}
            {(folded || next || token) && (
              <div class="row wrap">
                {token && <Button onClick={() => setTokens(tokens.slice(0, -1))}>Show newer changes</Button>}
                {(folded || next) && <Button onClick={older}>Show older changes</Button>}
                {next && !folded && <span class="muted small">The history goes further back than this page.</span>}
              </div>
            )}
          </>
        );
      }}
    </Loaded>
  );
}

export function Timeline({ bucket, prefix }: Props) {
  const [round, setRound] = useState(0);
  const asked = useDebounced(prefix);
  const tools = (
    <div class="row">
      <Filter label="Filter by prefix" value={prefix} onChange={(value) => setParams({ prefix: value })} />
      <Button kind="quiet" icon={RotateCw} label="Refresh" onClick={() => setRound(round + 1)} />
    </div>
  );
  return (
    <Card title="Recent changes" description="Deletions and overwrites, by caller and time." actions={tools}>
      <Groups key={`${round} ${asked}`} bucket={bucket} prefix={asked} />
    </Card>
  );
}
