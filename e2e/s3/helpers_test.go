//go:build !e2e

package s3

import (
	"minikv/e2e/harness"
)

const partMin = harness.PartMin

var (
	noise         = harness.Noise
	get           = harness.Get
	status        = harness.Status
	requireStatus = harness.RequireStatus
)
