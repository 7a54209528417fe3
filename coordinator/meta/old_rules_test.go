package meta

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// These levels began no rule, but tests create stores at them.
const (
	levelInline    = 3
	levelACL       = 7
	levelOrigin    = 9
	levelSealed    = 9
	levelPools     = 14
	levelPacked    = 21
	levelInventory = 22
)

func init() {
	flag.Func("switch-rule", "apply the old rule with this index at every format level", func(text string) error {
		i, err := strconv.Atoi(text)
		if err == nil {
			oldRules[i].level = 0
		}
		return err
	})
}

// TestEveryOldRuleIsTested applies each rule to the levels below its own, which the tests with the
// outcomes of the releases must notice. A comment beside a rule says why they cannot.
func TestEveryOldRuleIsTested(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("old_rules.go")
	require.NoError(t, err)
	declarations := regexp.MustCompile(`(\w+) += since\(\w+\)(.*)`).FindAllStringSubmatch(string(source), -1)
	require.Len(t, declarations, len(oldRules))
	for i, d := range declarations {
		name, isExcused := d[1], d[2] != ""
		if isExcused {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, tests := range []string{"^TestScripts$|Level[0-9]+$", "^TestReleasesApplyEntriesIdentically$"} {
				out, err := exec.CommandContext(t.Context(), os.Args[0], "-switch-rule", strconv.Itoa(i), "-test.failfast", "-test.run", tests).Output()
				if err != nil {
					require.Contains(t, string(out), "--- FAIL")
					return
				}
			}
			t.Fatal("no test notices the change")
		})
	}
}
