package collectors

import (
	"time"

	"minikv/internal/telemetry"
	"minikv/volume/store"
)

// maintenanceSamples returns the metrics of a volume's scrub, compaction and checkpoints.
func maintenanceSamples(st *store.Stats, label string) []telemetry.Sample {
	s, c := &st.Scrub, &st.Compaction
	last := 0.0
	if !s.LastRound.IsZero() {
		last = float64(s.LastRound.Unix())
	}
	return []telemetry.Sample{
		telemetry.VolumeScrubInterval.Sample(s.Interval.Seconds(), label),
		telemetry.VolumeScrubRunning.Sample(boolValue(s.Running), label),
		telemetry.VolumeScrubSegment.Sample(float64(s.Segment), label),
		telemetry.VolumeScrubDoneBytes.Sample(float64(s.Done), label),
		telemetry.VolumeScrubTotalBytes.Sample(float64(s.Total), label),
		telemetry.VolumeScrubETASeconds.Sample(s.ETA.Round(time.Second).Seconds(), label),
		telemetry.VolumeScrubLastRound.Sample(last, label),
		telemetry.VolumeScrubRecords.Sample(float64(s.Records), label),
		telemetry.VolumeScrubBytes.Sample(float64(s.Bytes), label),
		telemetry.VolumeScrubErrors.Sample(float64(s.Bad), label),
		telemetry.VolumeScrubRounds.Sample(float64(s.Rounds), label),
		telemetry.VolumeDeadBytes.Sample(float64(c.Dead), label),
		telemetry.VolumeCompactionRunning.Sample(boolValue(c.Running), label),
		telemetry.VolumeCompactionSegment.Sample(float64(c.Segment), label),
		telemetry.VolumeCompactionDoneBytes.Sample(float64(c.Done), label),
		telemetry.VolumeCompactionTotalBytes.Sample(float64(c.Total), label),
		telemetry.VolumeCompactionRate.Sample(float64(c.Rate), label),
		telemetry.VolumeCompactionCandidates.Sample(float64(c.Candidate), label),
		telemetry.VolumeCompactedSegments.Sample(float64(st.Compacted), label),
		telemetry.VolumeCompactionCopiedBytes.Sample(float64(st.CopiedBytes), label),
		telemetry.VolumeReturnedBytes.Sample(float64(st.Returned), label),
		telemetry.VolumeCheckpoints.Sample(float64(st.Checkpoints), label),
	}
}

func boolValue(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
