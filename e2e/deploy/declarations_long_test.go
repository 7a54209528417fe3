//go:build e2e && long

package deploy

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestAnUpgradeOnlyReportsDifferences(t *testing.T) {
	n := startDeclaring(t, harness.Options{Release: true}, annAndPhotos)
	n.SetRelease(false)
	n.restartWith(strings.Replace(annAndPhotos, "first", "second", 1))
	require.True(t, n.readsAsAnn("first-secret"), "nothing shows which secret is newer")
	require.Equal(t, http.StatusOK, anonymousGetStatus(t, n.Node, "photos"), "the stored grant keeps its meaning")
	problems := setupProblems(t, n.Node)
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message, "ann")

	n.restartWith(strings.Replace(annAndPhotos, "first", "third", 1))
	require.True(t, n.readsAsAnn("third-secret"))
	require.Empty(t, setupProblems(t, n.Node))
}
