//go:build e2e && long

// Package miniofolder tests minikv on data folders that real releases of MinIO write during the
// test. It records MinIO's answers, stops MinIO, and requires the same answers from the reader,
// after `minikv import --from FOLDER`, and from the MinIO-compatible image.
//
// The package has only tests. Begin reading at move_test.go.
package miniofolder

import (
	"flag"
	"testing"

	"minikv/e2e/harness"
)

var (
	seed  = flag.Uint64("folder.seed", 1, "the seed of the random workloads")
	steps = flag.Int("folder.steps", 300, "the number of random requests that MinIO gets")
	kills = flag.Int("folder.kills", 100, "how often the copy is killed")
)

func TestMain(m *testing.M) { harness.Main(m) }
