package meta

import (
	"encoding/gob"
	"flag"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

var scriptRelease = flag.String("script-release", "", "the program that testdata/scripts/record has built from a release")

// releasedMachine is a scriptMachine in a process that runs the code of a release. Only encoded
// steps and rows pass between the two, so the release needs neither the parser nor the Printer.
type releasedMachine struct {
	level uint32 // the highest format level of the release
	in    *gob.Encoder
	out   *gob.Decoder
}

func startReleasedMachine(t *testing.T) *releasedMachine {
	cmd := exec.Command(*scriptRelease)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, in.Close())
		require.NoError(t, cmd.Wait())
	})
	r := &releasedMachine{in: gob.NewEncoder(in), out: gob.NewDecoder(out)}
	require.NoError(t, r.out.Decode(&r.level))
	return r
}

func (r *releasedMachine) run(t *testing.T, step scriptStep) (outcome scriptOutcome) {
	require.NoError(t, r.in.Encode(step))
	require.NoError(t, r.out.Decode(&outcome), "the release cannot run the step")
	return outcome
}
