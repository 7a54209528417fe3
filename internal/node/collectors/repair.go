package collectors

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"minikv/coordinator"
	"minikv/internal/telemetry"
)

// repairSamples returns the metrics of blob repair. The counters are always included, and the
// gauges only while c is the leader.
func repairSamples(c *coordinator.Coordinator) []telemetry.Sample {
	st := c.RepairStats()
	out := []telemetry.Sample{
		telemetry.RepairCopied.Sample(float64(st.Copied)),
		telemetry.RepairCopiedBytes.Sample(float64(st.CopiedBytes)),
		telemetry.RepairFailed.Sample(float64(st.Failed)),
		telemetry.RepairCleared.Sample(float64(st.Cleared)),
	}
	compared := c.CompareStats()
	out = append(out,
		telemetry.RepairComparedRounds.Sample(float64(compared.Rounds)),
		telemetry.RepairComparedStarts.Sample(float64(compared.Started)),
		telemetry.RepairComparedFound.Sample(float64(compared.Found)),
	)
	if c.Leads() != nil {
		return out
	}
	age := 0.0
	if st.OldestMs > 0 {
		age = max(0, time.Since(time.UnixMilli(st.OldestMs)).Seconds())
	}
	out = append(out,
		telemetry.RepairOldestSeconds.Sample(age),
		telemetry.RepairUnrepairable.Sample(float64(st.Lost)),
		telemetry.RepairVolumesAway.Sample(float64(st.Away)),
	)
	for _, v := range slices.Sorted(maps.Keys(st.Missing)) {
		out = append(out, telemetry.RepairMissing.Sample(float64(st.Missing[v]), strconv.Itoa(int(v))))
	}
	return out
}
