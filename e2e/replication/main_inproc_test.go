//go:build !e2e

package replication

import (
	"testing"

	"minikv/e2e/internal/site"
)

func TestMain(m *testing.M) { site.Main(m) }
