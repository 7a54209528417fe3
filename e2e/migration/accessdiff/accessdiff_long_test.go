//go:build e2e && long

package accessdiff

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDecisionsAgreeWithMinIO(t *testing.T) {
	folder := t.TempDir()
	minio, stopMinIO := startMinIO(t, folder)
	trial := startMinikv(t, t.TempDir())
	all := make([]*scenario, *scenarios)
	theirs := make([]map[decision]bool, len(all))
	for i := range all {
		sc := &scenario{number: i}
		sc.createBucket(minio)
		sc.createBucket(trial)
		drawScenario(sc, *seed, minio, trial)
		sc.runSetupJob(minio, false)
		all[i], theirs[i] = sc, sc.decide(minio)
	}
	stopMinIO()

	fresh, successor := startMinikv(t, t.TempDir()), startMinikv(t, folder)
	seen, allowed := map[string]int{}, 0
	for i, sc := range all {
		if sc.suitsNewStore() {
			sc.createBucket(fresh)
			sc.runSetupJob(fresh, false)
			compare(t, difference{sc: sc, store: newOne, theirs: theirs[i], ours: sc.decide(fresh)}, seen)
		}
		afterTakeover := sc.decide(successor)
		compare(t, difference{sc: sc, store: takenOver, theirs: theirs[i], ours: afterTakeover}, seen)
		sc.runSetupJob(successor, true)
		compare(t, difference{sc: sc, store: rerun, theirs: theirs[i], ours: sc.decide(successor)}, seen)
		for _, ok := range theirs[i] {
			if ok {
				allowed++
			}
		}
	}
	total := len(all) * len(callers) * len(requests)
	assert.Greater(t, allowed, total/20, "the policies allow too little to show anything")
	t.Logf("%d decisions for each of up to 3 stores with seed %d, of which MinIO allows %d; differences by class: %v", total, *seed, allowed, seen)
}
