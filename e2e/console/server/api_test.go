package server

import (
	"archive/zip"
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	simulation "minikv/e2e/internal/site"
	"minikv/gateway"
	"minikv/gateway/ratelimit"
)

// ticket is the console's response to a request for a download URL. Form is set if the ticket is
// too long for a URL and must be posted.
type ticket struct {
	URL, Type string
	Form      map[string]string
}

func ticketFor(bucket, key, mode string) string {
	return jsonOf(map[string]string{"bucket": bucket, "key": key, "mode": mode})
}

func (b *browser) ticket(bucket, key, mode string) ticket {
	b.t.Helper()
	return decode[ticket](b.send("POST", "ticket", ticketFor(bucket, key, mode)))
}

func TestSessionHasOnlyItsUsersPermissions(t *testing.T) {
	s := start(t)
	root := s.signedIn(inproc.Root)
	root.send("PUT", "s3/team", "").expect("200")
	root.send("PUT", objectPath("team", "bob/k"), "secret").expect("200")
	ann := s.signedIn(s.CreateUser(inproc.Root, "ann", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::team/${aws:username}/*","Condition":{"IpAddress":{"aws:SourceIp":"127.0.0.0/8"}}},
		{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::team","Condition":{"StringLike":{"s3:prefix":"ann/*"}}},
		{"Effect":"Allow","Action":"iam:CreateAccessKey","Resource":"arn:aws:iam::*:user/${aws:username}"}]}`))
	user := ann.session().User
	require.True(t, user.Name == "ann" && user.Kind == "user" && !user.Root, "%+v", user)
	ann.send("PUT", objectPath("team", "ann/k"), "mine").expect("200")
	ann.send("GET", "s3/team?list-type=2&prefix=ann%2F", "").expect("200")
	ann.send("GET", "s3/team?list-type=2", "").expect("403 AccessDenied")
	ann.send("GET", objectPath("team", "bob/k"), "").expect("403 AccessDenied")
	ann.send("GET", objectPath("team", "ann/../bob/k"), "").expect("404 NoSuchKey")
	ann.send("PUT", objectPath("team", "ann/copy"), "", "x-amz-copy-source", "team/bob/k").expect("403 AccessDenied")
	ann.send("POST", "ticket", ticketFor("team", "bob/k", "save")).expect("403 AccessDenied")
	ann.send("POST", "api/iam/CreateUser", `{"UserName":"eve"}`).expect("403 AccessDenied")
	ann.send("POST", "api/iam/CreateAccessKey", "{}").expect("200")
	ann.send("POST", "api/backup", "").expect("403 AccessDenied")
	backup := decode[ticket](ann.send("POST", "ticket", `{"backup":{"name":"b"}}`))
	ann.navigate("GET", backup.URL, "").expect("403 AccessDenied")

	// Each download with a ticket is authorized again, so removing the policy revokes the ticket.
	own := ann.ticket("team", "ann/k", "save")
	ann.navigate("GET", own.URL, "").expect("200")
	root.send("POST", "api/iam/DeleteUserPolicy", `{"UserName":"ann","PolicyName":"p"}`).expect("200")
	ann.navigate("GET", own.URL, "").expect("403 AccessDenied")

	made := decode[struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}](
		root.send("POST", "api/iam/CreateAccessKey", jsonOf(map[string]string{"PolicyDocument": inproc.Allows("s3:GetObject", "*")})))
	limited := s.signedIn(inproc.Caller{Key: made.AccessKey.AccessKeyId, Secret: made.AccessKey.SecretAccessKey})
	require.False(t, limited.session().User.Root)
	limited.send("GET", objectPath("team", "bob/k"), "").expect("200")
	limited.send("DELETE", objectPath("team", "bob/k"), "").expect("403 AccessDenied")
	limited.send("POST", "api/iam/CreateAccessKey", "{}").expect("403 AccessDenied")
}

func TestObjectKeysAreSentInTheQuery(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.Domains, o.Websites = []string{"localhost"}, []string{"site.localhost"} })
	b := s.signedIn(inproc.Root)
	b.send("PUT", "s3/keys", "").expect("200")
	client := s.Client(inproc.RootKey, inproc.RootSecret)
	for _, key := range []string{"a/../b", "..", ".", "//", "/a", "%2F", "+", "a b", "<b>", "a?b#c&x-key=d", "\"\r\nü\u202e;"} {
		b.send("PUT", objectPath("keys", key), key).expect("200")
		require.Equal(t, key, b.send("GET", objectPath("keys", key), "").expect("200").body)
		saved := b.navigate("GET", b.ticket("keys", key, "save").URL, "").expect("200")
		require.Equal(t, key, saved.body)
		require.True(t, strings.HasPrefix(saved.Header.Get("Content-Disposition"), "attachment; filename"), "%q", key)
		require.Equal(t, []string{key}, harness.ListKeys(t, client, "keys"))
		b.send("DELETE", objectPath("keys", key), "").expect("204")
	}
	for _, target := range []string{"s3/keys?x-key=", "s3/keys?x-key", "s3/keys?x-key=a&x-key=b", "s3/?x-key=keys", "s3/keys/k", "s3/keys%2Fk"} {
		b.send("DELETE", target, "").expect("400 InvalidArgument")
	}
	b.send("POST", "s3/keys?delete", "<Delete><Object><Key>k</Key></Object></Delete>").expect("200")
	b.send("GET", "api/../../metrics", "").expect("404 NotFound")

	// The console never treats the Host header as the name of a bucket or of a website.
	cookie := b.cookies("session")[0]
	for _, host := range []string{"keys.localhost", "keys.site.localhost"} {
		require.Contains(t, b.send("GET", "s3/", "", "Host", host, "Cookie", cookie.String()).expect("200").body, "ListAllMyBucketsResult")
	}
}

func TestStoredHeadersHaveNoEffect(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.CORS = []string{"*"} })
	b := s.signedIn(inproc.Root)
	const page = "<script>alert(1)</script>"
	stored := []string{"Content-Type", "text/html", "Content-Encoding", "gzip", "Content-Disposition", "inline", "Cache-Control", "max-age=60",
		"Content-Language", "de", "Expires", "Thu, 01 Jan 2099 00:00:00 GMT"}
	check := func(r *response, contentType, disposition, policy string) {
		t.Helper()
		require.True(t, strings.HasPrefix(r.Header.Get("Content-Disposition"), disposition), r.Header)
		for name, want := range map[string]string{
			"Content-Type": contentType, "Content-Security-Policy": policy, "X-Content-Type-Options": "nosniff", "Cache-Control": "private, no-store",
			"Cross-Origin-Resource-Policy": "same-origin", "Content-Encoding": "", "Expires": "", "Access-Control-Allow-Origin": "",
		} {
			require.Equal(t, want, r.Header.Get(name), name)
		}
	}
	const sandbox = "sandbox; default-src 'none'"
	for key, want := range map[string][4]string{
		"x.png":  {"image", "image/png", "inline", sandbox},
		"x.SVG":  {"image", "image/svg+xml", "attachment", sandbox},
		"x.webm": {"video", "video/webm", "inline", sandbox},
		"x.pdf":  {"pdf", "application/pdf", "inline", "frame-ancestors 'self'"},
		"x.html": {},
	} {
		b.send("PUT", objectPath("rest", key), page, stored...).expect("200")
		r := b.send("GET", objectPath("rest", key)+"&response-content-type=text%2Fhtml&%72esponse-expires=0", "", "Origin", s.rest).expect("200")
		check(r, "application/octet-stream", "attachment", sandbox)
		for i := 0; i < len(stored); i += 2 {
			require.Equal(t, stored[i+1], r.Header.Get("X-Minikv-Stored-"+stored[i]))
		}
		check(b.navigate("GET", b.ticket("rest", key, "save").URL, "").expect("200"), "application/octet-stream", "attachment", sandbox)
		if want[0] == "" {
			b.send("POST", "ticket", ticketFor("rest", key, "show")).expect("400 InvalidArgument")
			continue
		}
		shown := b.ticket("rest", key, "show")
		require.Equal(t, want[0], shown.Type)
		part := b.navigate("GET", shown.URL+"&response-content-type=text%2Fhtml", "", "Range", "bytes=1-6").expect("206")
		require.Equal(t, "script", part.body)
		check(part, want[1], want[2], want[3])
		b.send("DELETE", objectPath("rest", key), "").expect("204")
		require.Equal(t, sandbox, b.navigate("GET", shown.URL, "").expect("404 NoSuchKey").Header.Get("Content-Security-Policy"))
	}
	// The REST API serves objects in the console's origin, so it must sandbox them too.
	r := b.navigate("GET", strings.Replace(s.rest, "//", "//"+inproc.RootKey+":"+inproc.RootSecret+"@", 1)+"/x.html", "").expect("200")
	require.Equal(t, sandbox, r.Header.Get("Content-Security-Policy"))
}

func TestTicketBelongsToItsSession(t *testing.T) {
	s := start(t)
	b, other := s.signedIn(inproc.Root), s.signedIn(inproc.Root)
	b.send("PUT", "s3/rest?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>").expect("200")
	version := b.send("PUT", objectPath("rest", "k"), "old").expect("200").Header.Get("x-amz-version-id")
	b.send("PUT", objectPath("rest", "k"), "new").expect("200")
	old := decode[ticket](b.send("POST", "ticket", `{"bucket":"rest","key":"k","mode":"save","version_id":"`+version+`"}`))
	require.Equal(t, "old", b.navigate("GET", old.URL, "").body)

	current := b.ticket("rest", "k", "save")
	other.navigate("GET", current.URL, "").expect(notSignedIn)
	b.navigate("DELETE", current.URL, "").expect("405 MethodNotAllowed")
	signature, _, _ := strings.Cut(current.URL, "&ticket=")
	_, content, _ := strings.Cut(old.URL, "&ticket=")
	b.navigate("GET", signature+"&ticket="+content, "").expect("403 AccessDenied")
	b.signIn(inproc.Root).expect("200")
	b.navigate("GET", current.URL, "").expect("403 AccessDenied")

	b.send("POST", "ticket", ticketFor("rest", "missing", "save")).expect("404 NoSuchKey")
	for _, body := range []string{`{}`, `{"bucket":"rest"}`, ticketFor("rest", "k", "run"), ticketFor("rest", "", "save"), `{"bucket":"rest","zip":{}}`,
		`{"bucket":"rest","key":"k","mode":"save","zip":{"keys":["k"]}}`, `{"bucket":"rest","key":"k","mode":"show","show_as":"text/html"}`} {
		b.send("POST", "ticket", body).expect("400 InvalidArgument")
	}
}

func TestZipTickets(t *testing.T) {
	s := start(t)
	b := s.signedIn(inproc.Root)
	var keys []string
	for range 20 {
		key := "dir/"
		for len(key) < 900 {
			key += rand.Text()
		}
		b.send("PUT", objectPath("rest", key), "text").expect("200")
		keys = append(keys, key)
	}
	issue := func(selection map[string]any) ticket {
		return decode[ticket](b.send("POST", "ticket", jsonOf(map[string]any{"bucket": "rest", "zip": selection})))
	}
	short, long := issue(map[string]any{"prefixes": []string{"dir/"}, "name": "dir.zip"}), issue(map[string]any{"keys": keys, "name": "dir.zip"})
	require.Empty(t, short.Form)
	require.Less(t, len(long.URL), 200)
	b.page = open(t, s.Store).page // another gateway accepts the tickets too
	for _, r := range []*response{b.navigate("GET", short.URL, ""), b.navigate("POST", long.URL, url.Values{"ticket": {long.Form["ticket"]}}.Encode())} {
		require.Equal(t, "attachment; filename=dir.zip", r.expect("200").Header.Get("Content-Disposition"))
		archive, err := zip.NewReader(strings.NewReader(r.body), int64(len(r.body)))
		require.NoError(t, err)
		require.Len(t, archive.File, len(keys))
	}
}

func TestRateLimitsApply(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.Rates = ratelimit.New(ratelimit.Rate{Name: inproc.RootKey, Requests: 1}) })
	b := s.signedIn(inproc.Root)
	outcomes := map[string]bool{}
	for range 50 {
		outcomes[b.send("GET", "s3/", "").outcome()] = true
	}
	require.Equal(t, map[string]bool{"200": true, "503 SlowDown": true}, outcomes)
}

// TestStalledUploadTimesOut checks that the idle timeout applies to uploads through the console.
// The S3 handlers rely on the connection for that timeout, but the REST port's connections have
// none of their own.
func TestStalledUploadTimesOut(t *testing.T) {
	t.Parallel()
	simulation.Simulate(t, testStalledUploadTimesOut)
}

func testStalledUploadTimesOut(t *testing.T) {
	network := new(memnet.Network)
	n := inproc.StartNode(t, network, "n1", "--idle-timeout=3s")
	laptop := network.NewHost()
	b := newBrowser(t, n.RESTURL()+"/console/")
	b.client.Transport = laptop.Client().Transport
	b.signIn(inproc.Root).expect("200")
	conn, err := laptop.Dial(t.Context(), "tcp", n.Host.Address(inproc.RESTPort))
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(10*time.Second)))
	_, err = fmt.Fprintf(conn, "PUT /console/%s HTTP/1.1\r\nHost: localhost\r\nX-Minikv-Proof: %s\r\nCookie: %s\r\nContent-Length: 10\r\n\r\nhalf",
		objectPath("minikv", "k"), b.proof, b.cookies("session")[0])
	require.NoError(t, err)
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	require.Contains(t, string(body), "RequestTimeout")
}
