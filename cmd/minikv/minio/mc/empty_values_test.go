package mc

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/emptyflags"
)

// widensIfEmpty has the flags with a text that are not in harmlessIfEmpty.
const widensIfEmpty emptyflags.Set = `
	custom-header event exclude expiry group ignore larger name newer-than older-than path policy prefix regex size size-gt size-lt
	smaller suffix tags user version-id`

func TestEveryFlagIsClassifiedForAnEmptyValue(t *testing.T) {
	require.Empty(t, emptyflags.Audit(Commands(), harmlessIfEmpty, widensIfEmpty))
}
