package meta

import (
	"encoding/gob"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestServeScript runs in the source of a release. It is the other end of releasedMachine.
func TestServeScript(t *testing.T) {
	in := gob.NewDecoder(os.Stdin)
	out := gob.NewEncoder(os.Stdout)
	require.NoError(t, out.Encode(uint32(Level)))
	m := newScriptMachine(t)
	for {
		var step scriptStep
		if in.Decode(&step) != nil {
			return
		}
		require.NoError(t, out.Encode(m.run(t, step)))
	}
}
