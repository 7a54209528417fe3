//go:build e2e

// Package faults tests the real binary under injected faults: kills, partitions, clock jumps and
// full disks. Some tests also check linearizability.
//
// Most scenarios are scripts in testdata, which faultRun executes. Begin reading at TestFaults in
// scripts_test.go, which describes the script language.
package faults

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
