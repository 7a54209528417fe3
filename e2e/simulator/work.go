package simulator

import (
	"context"
	"fmt"
	"time"

	"minikv/internal/throttle"
)

// A command that was sent may have found nothing to do, so a run also counts the work of the nodes.

// workMetrics maps the metrics that count moved, freed or repaired data to the names of that work.
var workMetrics = map[string]string{
	"minikv_volume_compaction_copied_bytes_total": "bytes copied by compaction",
	"minikv_volume_compacted_segments_total":      "segments compacted",
	"minikv_volume_segments_removed_total":        "segments removed",
	"minikv_volume_deletes_total":                 "blobs deleted",
	"minikv_volume_collector_dropped_total":       "orphans collected",
	"minikv_volume_scrub_records_total":           "records scrubbed",
	"minikv_repair_copied_total":                  "blobs repaired",
	"minikv_moves_total":                          "shards moved",
	"minikv_moved_bytes_total":                    "bytes moved with shards",
}

const (
	workPunched = "bytes punched" // counted at the disks

	workInStorms = "work during storms: "
	workBetween  = "work between storms: "
)

func (s *sim) addWork(name string, n int) {
	if s.stormy.Load() {
		s.add(workInStorms+name, n)
		return
	}
	s.add(workBetween+name, n)
}

// countWork reads the metrics of a process until ctx is done. It misses the last work of a process.
// Reading takes CPU time, so it is frequent only in storms, where processes do not live long.
func (p *process) countWork(ctx context.Context) {
	const calmSteps = 10
	m := p.machine
	seen := map[string]float64{}
	wasStormy := false
	for step := 1; throttle.Sleep(ctx, 3*time.Second) == nil; step++ {
		stormy := m.stormy.Load()
		switch {
		case stormy && wasStormy:
			p.readWork(seen, workInStorms)
		case stormy || step%calmSteps == 0:
			p.readWork(seen, workBetween)
		}
		wasStormy = stormy
	}
}

// readWork counts how much each series has grown above its value in seen.
func (p *process) readWork(seen map[string]float64, group string) {
	families, _ := p.metrics.Gather() // it returns as much as it can
	for _, family := range families {
		name := workMetrics[family.GetName()]
		if name == "" {
			continue
		}
		for _, metric := range family.Metric {
			series := fmt.Sprint(name, metric.Label)
			value := metric.GetCounter().GetValue()
			if value > seen[series] {
				p.machine.add(group+name, int(value-seen[series]))
			}
			seen[series] = value
		}
	}
}
