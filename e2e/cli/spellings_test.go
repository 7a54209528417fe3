//go:build e2e

package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestCommandsAcceptS3URIs(t *testing.T) {
	s := start(t, "2026/a", "other")
	s.run(0, "user add bob --policy readonly")
	for _, line := range []string{
		"user can bob s3:GetObject @photos/2026/a", "can s3:GetObject @photos/2026/a", "find @photos/2026/",
		"quota set @photos 1GiB", "usage @photos/", "quota rm @photos/", "buckets @photos", "storage show @photos",
		"storage stat @photos/2026/a", "storage stat @photos 2026/a", "snapshot ls @photos/", "undo ls @photos/2026/",
		"remote list @photos", "replicate ls @photos", "worker ls @photos", "notify list @photos",
	} {
		require.Equal(t, s.run(0, strings.ReplaceAll(line, "@", "")), s.run(0, strings.ReplaceAll(line, "@", "s3://")), line)
	}
	require.Contains(t, s.run(0, "presign s3://photos/2026/a").Out, s.S3+"/photos/2026/a?")
	require.Contains(t, s.run(0, "storage usage s3://photos/2026/").Out, " 1, of which")
	s.run(0, "zip s3://photos/2026/ photos/other -o", filepath.Join(t.TempDir(), "a.zip"))
	s.run(0, "verify --deep --bucket s3://photos")
	s.run(0, "export --bucket s3://photos/ --to", t.TempDir())

	// An argument must never select more than it names.
	for _, line := range []string{"undo set s3:// off", "undo set photos/2026/ off", "storage set s3:// --compress on", "storage usage photos/a --prefix b"} {
		s.run(2, line)
	}
}

func TestPolicyTesterAcceptsS3URIs(t *testing.T) {
	s := start(t)
	const document = `{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/2026/*"}}`
	s.run(0, "policy add year", harness.WriteConfig(t, document))
	s.run(0, "user add bob --policy year")
	var bob struct{ User struct{ Arn string } }
	require.NoError(t, json.Unmarshal([]byte(s.run(0, "user show bob --json").Out), &bob))
	for uri, want := range map[string]string{"s3://photos/2026/a": `Decision":"allowed"`, "s3://photos/2025/a": `Decision":"implicitDeny"`} {
		for action, request := range map[string]map[string]any{
			"CheckPolicy":             {"PolicyDocument": document, "Kind": "identity", "Checks": []map[string]string{{"Action": "s3:GetObject", "Resource": uri}}},
			"SimulatePrincipalPolicy": {"PolicySourceArn": bob.User.Arn, "ActionNames": []string{"s3:GetObject"}, "ResourceArns": []string{uri}},
		} {
			body, err := json.Marshal(request)
			require.NoError(t, err)
			require.Contains(t, harness.RESTAsRoot(t, s.Node, "POST", "/admin/v1/iam/"+action, string(body)), want)
		}
	}
}

func TestEveryCommandReadsTheSameTimes(t *testing.T) {
	s := start(t, "a")
	sent := make(chan ops.RestoreRequest, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q ops.RestoreRequest
		_ = json.NewDecoder(r.Body).Decode(&q)
		sent <- q
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, `{"code":"NotFound","message":"No."}`)
	}))
	defer server.Close()
	// Servers of every release read RFC 3339, the basic format and durations.
	for text, want := range map[string]string{
		"2020-12-26": "2020-12-26T00:00:00Z", "2020-12-26 17:18:00": "2020-12-26T08:18:00Z",
		"2020-12-26 08:18:00 UTC": "2020-12-26T08:18:00Z", "2020-12-26T08:18Z": "2020-12-26T08:18:00Z",
		"2020-12-26T08:18:00+0000": "2020-12-26T08:18:00Z", "20201226T081800Z": "20201226T081800Z", "5 minutes ago": "5m0s",
	} {
		s.run(3, "undo restore photos --endpoint", server.URL, "--to", text)
		require.Equal(t, want, (<-sent).To)
		found := s.run(0, "find photos --after", text)
		require.Contains(t, found.Out, "\ta\n")
		require.Equal(t, text == "2020-12-26 17:18:00", strings.Contains(found.Err, want), "only a local time is echoed")
	}
	day := time.Now().AddDate(0, 1, 0).Format(time.DateOnly)
	s.run(0, "user add bob")
	s.run(0, "key add bob --expires", day+" 21:30")
	require.Contains(t, s.run(0, "key ls bob").Out, day+"T12:")
	for _, line := range []string{"key add bob --expires 2020-01-01", "undo restore photos --to 12/11/2026", "diff photos 2026-02-30"} {
		s.run(2, line)
	}
}

func TestSnapshotNamesWinOverWords(t *testing.T) {
	s := start(t, "old")
	require.Contains(t, s.run(0, "undelete photos --since yesterday").Err, "local time")
	s.run(0, "snapshot add photos yesterday")
	s.put("photos", "new")
	for _, line := range []string{"diff photos yesterday", "undo restore photos --to Yesterday", "undo restore --to yesterday"} {
		r := s.run(0, line)
		require.Regexp(t, `\snew\s`, r.Out)
		require.NotRegexp(t, `\sold\s`, r.Out)
		require.Empty(t, r.Err)
	}
}

func TestSwitchesAndCommandNames(t *testing.T) {
	s := startWith(t, harness.Options{Args: []string{"--encrypt=NO", "--compression", "true", "--soft-delete.period", "OFF"}})
	for text, want := range map[string]string{"true": "on", "YES": "on", "ON": "on", "No": "off", "Encrypted": "encrypted"} {
		require.Contains(t, s.run(0, "storage set photos --json=YES --compress", text).Out, `"compress":"`+want+`"`)
	}
	require.Regexp(t, `photos +off`, s.run(0, "undo set photos OFF").Out)
	for _, line := range []string{"log --level WARNING --no-follow=on", "user add bob", "user ls", "user rm bob", "disk ls", "job list"} {
		s.run(0, line)
	}
	for _, line := range []string{
		"undo set photos soon", "undo set photos 0", "undo set photos on", "undo set --default default", "snapshot add photos 1st",
		"storage set --compress zstd", "storage set --code 4", "storage set --class COLD --compress on", "undo purge photos --yes=no",
	} {
		s.run(2, line)
	}
}

func TestLiveViewsPrintUTCAndReadTheirOutput(t *testing.T) {
	s := start(t)
	resp, err := http.Get(s.S3 + "/photos?replication")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	for _, line := range []string{"trace --no-follow --operation s3.GetBucketReplication --bucket s3://photos", "log -n 1 -f=no --since 1h", "metrics --last 1m"} {
		harness.Eventually(t, 2*time.Minute, line, func() error {
			out := s.run(0, line).Out
			for word := range strings.FieldsSeq(out) {
				if at, err := time.Parse("2006-01-02T15:04:05Z", word); err == nil && time.Since(at).Abs() < time.Hour {
					return nil
				}
			}
			return fmt.Errorf("no time in UTC: %q", out)
		})
	}
	require.Empty(t, s.run(0, "trace --no-follow --operation rest.GetBucketReplication").Out)
	require.Empty(t, s.run(0, "log --no-follow --since 2200-01-01").Out)
	s.run(2, "log -f --no-follow")
}

func TestRestoreOfABucketPointsToUndo(t *testing.T) {
	s := shell{t: t}
	for _, line := range []string{"restore photos", "restore photos --to 1h"} {
		require.Contains(t, s.run(2, line).Err, "minikv undo restore BUCKET")
	}
}
