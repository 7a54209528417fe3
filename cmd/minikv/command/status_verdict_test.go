package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestRemediesFollowTheirPreconditions(t *testing.T) {
	st := &ops.StatusAnswer{Health: ops.Degraded, Problems: []ops.Problem{
		{Code: ops.ProblemDiskFailed.Code, Remedy: "minikv disk add /a --replace"},
		{Code: ops.ProblemNoLeader.Code},
		{Code: ops.ProblemDiskFailed.Code, Remedy: "minikv disk add /b --replace"},
	}}
	require.Regexp(t, `^no-leader: .* restore the metadata \(docs/guides/recovery.md\).\n`+
		`disk-failed: Mount an empty disk.*\n  remedy: .*/a --replace\n  remedy: .*/b --replace$`, strings.Join(nextSteps(st), "\n"))

	st.Searching = true
	require.NotContains(t, strings.Join(nextSteps(st), "\n"), "minikv disk")
}

func TestAdviceHasNoMarkdownLinks(t *testing.T) {
	for _, kind := range ops.ProblemKinds() {
		st := &ops.StatusAnswer{Health: ops.Degraded, Problems: []ops.Problem{{Code: kind.Code}}}
		require.NotRegexp(t, `\]\(|\*\*|\.\./|/#`, nextSteps(st)[0])
	}
}
