//go:build e2e && long

package docs

import "testing"

func TestSlowGuides(t *testing.T) { runPages(t, slowGuides) }
