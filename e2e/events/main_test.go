//go:build e2e

// Package events tests bucket notifications, their targets, and the change feed of minikv watch,
// with the real binary. Begin reading at notification_test.go; package eventtest has the mock
// targets.
package events

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
