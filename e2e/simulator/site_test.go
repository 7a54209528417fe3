package simulator

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGatewayPrefersMachinesThatCanAnswer(t *testing.T) {
	t.Parallel()
	off := &machine{name: "off"}
	starting := &machine{name: "starting", process: &process{}}
	serving := &machine{name: "serving", process: &process{}}
	serving.process.serving.Store(true)

	for best, machines := range map[string][]*machine{
		"serving":  {off, starting, serving},
		"starting": {off, starting},
		"off":      {off},
	} {
		st := &site{machines: machines}
		for range 100 {
			require.Equal(t, best, st.gateway().name)
		}
	}
}
