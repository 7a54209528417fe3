import { bytes, duration, plural } from "../../lib/format";
import type { RebalanceAnswer } from "../../lib/ops.gen";
import { Meter } from "../../ui/Values";

export function MoveProgress({ moves: m }: { moves: RebalanceAnswer }) {
  const left =
    m.state === "paused" ? "paused" : m.eta_seconds > 0 ? `about ${duration(m.eta_seconds)} left` : "time left unknown";
  return (
    <div class="stack tight">
      <Meter value={m.percent} max={100} label="Progress of the moves" />
      <p>
        <strong>{Math.floor(m.percent)}%</strong>{" "}
        <span class="muted">
          · {bytes(m.remaining_bytes)} to copy at {bytes(m.bytes_per_second)}/s · {left}
        </span>
      </p>
      {m.reasons?.map((r) => (
        <p class="muted small" key={r.detail}>
          {plural(r.moves, "move")}: {r.detail}
        </p>
      ))}
    </div>
  );
}
