//go:build e2e

package observability

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestJobListShowsRestores(t *testing.T) {
	t.Parallel()
	type listing struct {
		ops.JobListAnswer
		Restores []ops.RestoreJob
	}
	n := harness.Start(t, harness.Options{})
	client, bucket := n.AWS(), n.Bucket(t)
	require.Equal(t, []ops.RestoreJob{}, runJSON[listing](t, n, 0, "job", "list").Restores)

	var ids []string // newest first
	for _, key := range []string{"a", "b"} {
		require.NoError(t, harness.PutKey(t.Context(), client, bucket, key, []byte(key)))
		_, err := client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String(key)})
		require.NoError(t, err)
		restore := runJSON[ops.RestoreJobs](t, n, 0, "undelete", bucket+"/"+key, "--yes").Jobs[0]
		verify := runJSON[ops.JobInfo](t, n, 0, "job", "start", "verify", "--wait")
		ids = append([]string{verify.ID, restore.ID}, ids...)
	}

	all := runJSON[listing](t, n, 0, "job", "list")
	require.Len(t, all.Jobs, 2)
	require.Len(t, all.Restores, 2)
	require.Equal(t, ids, []string{all.Jobs[0].ID, all.Restores[0].ID, all.Jobs[1].ID, all.Restores[1].ID})
	text := n.CLI(t, "job", "list").Out
	require.Regexp(t, `(?s)`+strings.Join(ids, ` .*\n`), text)
	require.Regexp(t, ids[1]+` +undo/restore +- +done .* `+bucket+`/b: 1 undeleted`, text)

	for _, command := range []string{"show", "wait", "cancel"} {
		r := n.CLI(t, "job", command, ids[1])
		require.Equal(t, 3, r.Code, command)
		require.Contains(t, r.Err, "minikv undo jobs "+ids[1], command)
	}
	require.NotContains(t, n.CLI(t, "job", "show", "nothing").Err, "restore")

	viewer := addUser(t, n, "viewer", `{"Effect":"Allow","Action":"admin:ServerInfo","Resource":"*"}`)
	r := viewer.run(t, n, "job", "list", "--json")
	require.Zero(t, r.Code)
	require.Empty(t, r.Err)
	require.Contains(t, r.Out, ids[0])
	require.NotContains(t, r.Out, "restores")
}
