package monitor

import (
	"encoding/json"
	"slices"

	"minikv/internal/ops"
)

// applyEvent updates a job's record with an event of its operation, and returns the finding that
// the event reports, if any. Events come from this process, so they always parse.
func applyEvent(job *ops.JobInfo, event []byte) (finding json.RawMessage) {
	event = slices.Clone(event)
	switch job.Operation {
	case ops.Compact.Name: // each event describes one finished volume
		var done ops.CompactVolume
		var all ops.CompactAnswer
		_, _ = json.Unmarshal(event, &done), json.Unmarshal(job.Progress, &all)
		all.Volumes = append(all.Volumes, done)
		job.Progress, _ = json.Marshal(all)
		if done.Error != "" {
			finding = event
		}
	case ops.OriginCopy.Name: // the event has the totals and only the latest failure
		var now ops.OriginCopied
		_ = json.Unmarshal(event, &now)
		if now.Finding != nil {
			finding, _ = json.Marshal(now.Finding)
			break
		}
		if int64(now.Failed) > job.FindingCount {
			finding, _ = json.Marshal(map[string]string{"key": now.Key, "cause": now.Cause})
		}
		job.Progress, job.FindingCount = event, max(job.FindingCount, int64(now.Failed))
		return finding
	default: // the event has one field: progress, or a finding
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(event, &fields)
		for name, value := range fields {
			if name == "progress" {
				job.Progress = value
			} else {
				finding = value
			}
		}
	}
	if finding != nil {
		job.FindingCount++
	}
	return finding
}

// hasProblems reports whether the result of an operation shows damage, or work that was not done.
func hasProblems(operation string, result []byte) bool {
	switch operation {
	case ops.Verify.Name:
		return resultIsBad(result, func(a *ops.VerifyAnswer) bool { return !a.Sound })
	case ops.VerifyContents.Name:
		return resultIsBad(result, func(a *ops.ContentsAnswer) bool { return a.Wrong+a.Unread > 0 })
	case ops.RepoBackup.Name:
		return resultIsBad(result, func(a *ops.RepoBackupAnswer) bool { return len(a.Backup.Lacks)+len(a.Problems) > 0 })
	case ops.Repair.Name:
		return resultIsBad(result, func(a *ops.RepairAnswer) bool { return a.Missing > 0 })
	case ops.Compact.Name:
		return resultIsBad(result, func(a *ops.CompactAnswer) bool {
			return slices.ContainsFunc(a.Volumes, func(v ops.CompactVolume) bool { return v.Error != "" })
		})
	}
	return resultIsBad(result, func(a *ops.OriginCopied) bool {
		return a.Failed+a.MissingBytes > 0 || slices.ContainsFunc(a.Losses, func(l ops.OriginLoss) bool { return !l.Accepted })
	})
}

func resultIsBad[A any](result []byte, bad func(*A) bool) bool {
	a := new(A)
	return json.Unmarshal(result, a) != nil || bad(a)
}
