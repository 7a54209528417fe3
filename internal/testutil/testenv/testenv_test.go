package testenv

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder is a testing.TB that records whether a test would have been skipped or would have
// failed.
type recorder struct {
	testing.TB
	ended string
}

func (r *recorder) Skip(args ...any) { r.end("skip: " + fmt.Sprint(args...)) }

func (r *recorder) Fatalf(format string, args ...any) { r.end("fail: " + fmt.Sprintf(format, args...)) }

func (r *recorder) end(how string) {
	r.ended = how
	runtime.Goexit()
}

func outcome(t *testing.T, test func(testing.TB)) string {
	r, done := &recorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	return r.ended
}

func TestMissingProgramSkipsLocallyAndFailsUnderCI(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	curl := func(t testing.TB) { Need(t, "curl") }
	t.Setenv("CI", "")
	require.Equal(t, "skip: needs curl (apt install curl)", outcome(t, curl))
	t.Setenv("CI", "true")
	require.Equal(t, "fail: needs curl (apt install curl), which CI must provide", outcome(t, curl))
}

func TestNeedAllNamesEveryMissingProgram(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	t.Setenv("CI", "")
	require.Empty(t, outcome(t, func(t testing.TB) { NeedAll(t) }))
	require.Equal(t, "skip: needs aws (apt install awscli), curl (apt install curl)",
		outcome(t, func(t testing.TB) { NeedAll(t, "curl", "aws", "curl") }))
}
