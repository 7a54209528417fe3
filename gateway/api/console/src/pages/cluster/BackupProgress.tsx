// The parts of the Backups page that the overview shows too.
import { bytes } from "../../lib/format";
import type { RepoProgress, RepoStatusAnswer, StatusAnswer } from "../../lib/ops.gen";
import { Meter, Time } from "../../ui/Values";

/** Whether a backup is being restored into the store. Any progress is then that of the restore. */
export const isRestoring = (status?: StatusAnswer): boolean =>
  !!status?.problems?.some(({ code }) => code === "restore-unfinished");

export function LastGood({ repo }: { repo: RepoStatusAnswer }) {
  if (repo.last_good) return <Time value={repo.last_good.time} />;
  return <>{repo.read ? "None" : "Unknown"}</>;
}

export function BackupProgress({ progress: p, restoring }: { progress: RepoProgress; restoring: boolean }) {
  return (
    <div class="stack tight">
      <Meter value={p.done_bytes} max={p.total_bytes} label={`Progress of the ${restoring ? "restore" : "backup"}`} />
      <p>
        <strong>
          {restoring ? "Restoring" : "Backing up"}: {p.step}
        </strong>{" "}
        {p.total_bytes > 0 && (
          <span class="muted">
            · {bytes(p.done_bytes)} of about {bytes(p.total_bytes)} · {bytes(p.copied_bytes)} copied
          </span>
        )}
      </p>
    </div>
  );
}
