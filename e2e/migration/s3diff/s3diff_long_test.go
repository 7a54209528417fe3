//go:build e2e && long

package s3diff

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestEveryFormOnEveryOperation sends each S3 operation in each general form and with each odd key.
func TestEveryFormOnEveryOperation(t *testing.T) {
	var trials []trial
	for _, op := range operations {
		if op.isSTS() {
			continue
		}
		for _, form := range generalForms {
			trials = append(trials, trial{op: op, key: plainKey, forms: []string{form}})
		}
		if op.fixture == ownBucket {
			continue
		}
		for _, key := range oddKeys {
			trials = append(trials, trial{op: op, key: key})
		}
	}
	theirs, ours := startServers(t)
	runTrials(t, theirs, ours, trials)
}

func TestDifferencesFromMinIOAreListed(t *testing.T) {
	theirs, ours := startServers(t)
	checkCoverage(t, theirs)
	seen := runTrials(t, theirs, ours, append(listedTrials(), randomTrials()...))
	if *only != "" {
		return
	}
	for _, c := range classes {
		assert.Positive(t, seen[c.name], "the class %q no longer occurs", c.name)
	}
}
