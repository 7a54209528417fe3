package testenv

import (
	"os"
	"strconv"
	"testing"
)

// seedVariable selects other random input than the default. `make stress` and `.ci/run full` set
// it.
const seedVariable = "MINIKV_TEST_SEED"

// Seed returns the seed for a test's random input. It is the same in every run, unless
// MINIKV_TEST_SEED gives another. A test that fails logs how to repeat it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	text := os.Getenv(seedVariable)
	if text == "" {
		return 1
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s must be a whole number: %v", seedVariable, err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("repeat this test with %s=%d", seedVariable, seed)
		}
	})
	return seed
}
