package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const committedTests = `package p
import "testing"
const limit = 1
func helper() int { return limit }
func TestUsesHelper(t *testing.T) { t.Log(helper()) }
func TestOther(t *testing.T) { t.Log("other") }
`

func write(t *testing.T, path, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// enterRepository changes to a new Git repository that has committedTests.
func enterRepository(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	write(t, "go.mod", "module sample\n")
	write(t, "p/a_test.go", committedTests)
	for _, command := range []string{"init", "add .", "-c user.name=test -c user.email=test@example.com commit -m tests"} {
		_, err := git(strings.Fields(command)...)
		require.NoError(t, err)
	}
}

func TestNewAndChangedTestsAreSelected(t *testing.T) {
	for name, c := range map[string]struct {
		path, text string
		want       []suite
	}{
		"a comment":  {"p/a_test.go", strings.Replace(committedTests, "{ return", "{ /* why */ return", 1), nil},
		"a test":     {"p/a_test.go", strings.Replace(committedTests, `"other"`, `"x"`, 1), []suite{{"p", tiers[0], []string{"TestOther"}}}},
		"a constant": {"p/a_test.go", strings.Replace(committedTests, "= 1", "= 2", 1), []suite{{"p", tiers[0], []string{"TestUsesHelper"}}}},
		"TestMain":   {"p/main_test.go", "package p\nfunc TestMain() {}", []suite{{"p", tiers[0], []string{"TestUsesHelper", "TestOther"}}}},
		"a new file": {"q/b_test.go", "//go:build e2e && long\n\npackage q\nfunc TestNew() {}", []suite{{"q", tiers[2], []string{"TestNew"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			enterRepository(t)
			write(t, c.path, c.text)
			got, err := changedSuites("HEAD")
			require.NoError(t, err)
			require.Equal(t, c.want, got)
		})
	}
}

func TestFailuresAndSkipsAreErrors(t *testing.T) {
	enterRepository(t)
	write(t, "p/b_test.go", `package p
import ("os"; "os/signal"; "syscall"; "testing")
func TestSkips(t *testing.T) { t.Run("subtest", func(t *testing.T) { t.Skip() }) }
func TestFailsOnceStalled(t *testing.T) {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	<-continued
	t.Fatal("was stalled")
}
`)
	var out bytes.Buffer
	stress := func(pattern string) error {
		return run(t.Context(), options{pattern: pattern, runs: 2, stall: time.Millisecond}, &out)
	}
	require.NoError(t, stress("TestOther"))
	require.Contains(t, out.String(), "run 2 of 2: ok")
	require.ErrorContains(t, stress("TestFailsOnceStalled"), "MINIKV_TEST_SEED=")
	require.Contains(t, out.String(), "was stalled")
	require.ErrorContains(t, stress("TestSkips"), "were skipped")
	require.ErrorContains(t, stress("TestAbsent"), "no test matches")

	write(t, "p/c_test.go", "//go:build misspelled\n\npackage p\nfunc TestHidden() {}")
	require.ErrorContains(t, stress("TestHidden"), "no tier builds")
	write(t, "p/main_test.go", `package p; import "testing"; func TestMain(*testing.M) {}`)
	require.ErrorContains(t, stress("TestOther"), "did not start: TestOther")
}
