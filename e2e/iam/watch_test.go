//go:build !e2e

package iam

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/events/changestream"
)

// changesAfter reads the change feed of bkt as who, with query appended to the URL. It returns the
// visible changes and the feed position at the end of the stream.
func changesAfter(x *inproc.PolicyFixture, who inproc.Caller, query string) (changes []changestream.Change, end string) {
	x.T.Helper()
	resp, body := x.Do(x.REST, who, "GET", "/watch?bucket=bkt&follow=false"+query, "")
	require.Equal(x.T, http.StatusOK, resp.StatusCode, "%s", body)
	_ = changestream.Read(bytes.NewReader(body), func(e changestream.Event) error {
		end = e.ID
		if e.Type != "" && e.Type != changestream.EventEnd {
			changes = append(changes, changestream.Change{})
			require.NoError(x.T, json.Unmarshal(e.Data, &changes[len(changes)-1]))
		}
		return nil
	})
	return changes, end
}

// openWatch opens a stream that follows the change feed of bkt until the test ends.
func openWatch(x *inproc.PolicyFixture, who inproc.Caller) *http.Response {
	r, err := http.NewRequestWithContext(x.T.Context(), "GET", x.REST+"/watch", nil)
	require.NoError(x.T, err)
	r.SetBasicAuth(who.Key, who.Secret)
	resp, err := inproc.Transport.RoundTrip(r)
	require.NoError(x.T, err)
	x.T.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func TestWatchersSeeWhatTheyMayList(t *testing.T) {
	x := startPolicyFixture(t)
	_, start := changesAfter(x, x.Owner, "")
	x.Expect(x.Owner, "200", "PUT /bkt/secret/a hello", "X-Amz-Meta-Color", "red", "X-Amz-Tagging", "open=yes")
	x.Expect(x.Owner, "200", "PUT /bkt/home/a?renameObject", "X-Amz-Rename-Source", "/bkt/secret/a")
	x.Expect(x.Owner, "200", "PUT /bkt?versioning <VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	x.Expect(x.Owner, "200", "PUT /bkt/home/a again", "X-Amz-Meta-Color", "blue", "X-Amz-Tagging", "open=yes")
	x.Expect(x.Owner, "204", "DELETE /bkt/home/a?tagging")
	x.Expect(x.Owner, "204", "DELETE /bkt/home/a?versionId=null")
	sees := func(want ...string) {
		t.Helper()
		var got []string
		changes, _ := changesAfter(x, x.Ann, "&prefix=home/&after="+start)
		for _, c := range changes {
			line := fmt.Sprint(c.Kind, " ", c.Key, " ", c.OtherKey, " ", c.Metadata["color"], " ", c.AccessKey, " ", c.Address)
			got = append(got, strings.Join(strings.Fields(line), " ")+strings.Repeat(" +version", min(1, len(c.Version))))
		}
		require.Equal(t, want, got)
	}
	list := inproc.Statement("Allow", "s3:ListBucket", "bkt", "'StringLike':{'s3:prefix':'home/*'}")
	x.Expect(x.Ann, inproc.Denied, "GET REST/watch?prefix=home/")
	x.Give(list)
	x.Expect(x.Ann, inproc.Denied, "GET REST/watch")
	x.Expect(x.Ann, inproc.Denied, "GET /bkt?events=s3:ObjectCreated:*&prefix=secret/")
	sees("rename home/a", "put home/a")
	x.Give(list, inproc.Statement("Allow", "s3:GetObject", "bkt/*", "'StringNotEquals':{'s3:ExistingObjectTag/open':'yes'}"))
	sees("rename home/a", "put home/a")
	x.Give(list, inproc.Statement("Allow", "s3:GetObject", "bkt/*", ""))
	sees("rename home/a red", "put home/a blue", "delete-tags home/a blue")
	x.Give(list, inproc.Statement("Allow", "s3:ListBucketVersions", "bkt", ""))
	sees("rename home/a", "put home/a +version", "delete-version home/a +version")
	x.Give(list, inproc.Statement("Allow", "s3:GetBucketNotification", "bkt", ""))
	sees("rename home/a "+x.Owner.Key+" 127.0.0.1", "put home/a "+x.Owner.Key+" 127.0.0.1")

	changes, _ := changesAfter(x, x.Owner, "&after="+start)
	require.Equal(t, "secret/a", changes[1].OtherKey)
}

func TestOnlyOwnerAccountEnablesChangeFeed(t *testing.T) {
	x := startPolicyFixture(t)
	other, anonymous := inproc.Callers[1], inproc.Callers[2]
	x.Send(x.URL, x.Owner, "DELETE", "/bkt?publicAccessBlock", "")
	x.Expect(x.Owner, "204", `PUT /bkt?policy {"Statement":[{"Effect":"Allow","Principal":"*","Action":["s3:ListBucket","s3:PutObject"],"Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}]}`)
	x.Expect(other, inproc.Denied, "GET REST/watch")
	_, start := changesAfter(x, x.Owner, "")
	x.Expect(anonymous, "200", "PUT /bkt/dropped x")
	changes, _ := changesAfter(x, other, "&after="+start)
	require.Equal(t, "dropped ", changes[0].Key+" "+changes[0].Address)
	changes, _ = changesAfter(x, x.Owner, "&after="+start)
	require.Equal(t, "127.0.0.1", changes[0].AccessKey+changes[0].Address)
	x.Expect(anonymous, inproc.Denied, "GET /bkt?events=s3:ObjectCreated:*")
}

// An open watch stream delivers no change that happens after the watcher's rights are revoked.
func TestRevokedRightsEndAWatch(t *testing.T) {
	x := startPolicyFixture(t)
	for _, revoke := range []func(){
		func() { x.Give(inproc.Statement("Allow", "s3:GetObject", "bkt/*", "")) },
		func() {
			x.Expect(x.Owner, "204", `PUT /bkt?policy {"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::bkt"}]}`)
		},
		func() {
			require.Empty(t, x.IAM(x.Owner, nil, "DeleteAccessKey", "UserName", "ann", "AccessKeyId", x.Ann.Key))
		},
	} {
		x.Give(inproc.AllowsAll)
		x.Expect(x.Owner, "204", "DELETE /bkt?policy")
		stream, got := openWatch(x, x.Ann), []string{}
		x.Expect(x.Owner, "200", "PUT /bkt/before x")
		require.Equal(t, io.ErrUnexpectedEOF, changestream.Read(stream.Body, func(e changestream.Event) error {
			if e.Type == "put" && len(got) == 0 {
				revoke()
				x.Expect(x.Owner, "200", "PUT /bkt/after x")
			}
			if e.Type != "" {
				got = append(got, e.Type+" "+string(e.Data))
			}
			return nil
		}))
		require.Len(t, got, 2)
		require.Contains(t, got[0], `"key":"before"`)
		require.Contains(t, got[1], `error {"status":403`)
	}
}

func TestRefusedWatches(t *testing.T) {
	x := startPolicyFixture(t)
	_, start := changesAfter(x, x.Owner, "")
	feed, _, _ := strings.Cut(start, ".")
	for request, want := range map[string]string{
		"GET REST/watch?after=":                                  "400 InvalidArgument",
		"GET REST/watch?after=7":                                 "400 InvalidArgument",
		"GET REST/watch?follow=no":                               "400 InvalidArgument",
		"GET REST/watch?prefix=" + strings.Repeat("p", 1025):     "400 InvalidArgument",
		"GET REST/watch?bucket=":                                 "400 InvalidBucketName",
		"GET REST/watch?bucket=absent":                           "404 NoSuchBucket",
		"GET REST/watch?after=" + feed + ".1":                    "410 Gone",
		"GET REST/watch?bucket=empty&after=" + start:             "410 Gone",
		"GET /bkt?events=s3:ObjectAccessed:*":                    inproc.Unsupported,
		"GET /?events=s3:ObjectCreated:*":                        inproc.Unsupported,
		"GET /bkt?events=s3:ObjectCreated:*&events=s3:Created:*": "400 InvalidArgument",
		"GET /bkt?events=s3:ObjectCreated:*&ping=0&suffix=":      "400 InvalidArgument", // mc sends empty filters
		"GET /bkt?events=s3:ObjectCreated:*&ping=0":              "400 InvalidArgument",
	} {
		x.Expect(x.Owner, want, request)
	}
	x.Expect(x.Owner, "200", "GET REST/watch?follow=false&after="+feed+".1", "Last-Event-ID", start)
}

func TestWatchesOfAnAccountAreLimited(t *testing.T) {
	x := startPolicyFixture(t)
	for range 100 {
		require.Equal(t, http.StatusOK, openWatch(x, x.Owner).StatusCode)
	}
	x.Expect(x.Owner, "503 SlowDown", "GET REST/watch")
	x.Expect(inproc.Root, "200", "PUT /roots")
	x.Expect(inproc.Root, "200", "GET REST/watch?bucket=roots&follow=false")
}
