package server

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

func TestSessionNeedsCookieAndProof(t *testing.T) {
	audited, records := withAudit(t)
	s := start(t, audited)
	b := newBrowser(t, s.page)
	require.Nil(t, b.session().User)
	b.signIn(inproc.Caller{Key: inproc.RootKey, Secret: "wrong"}).expect("401 InvalidCredentials")
	b.signIn(inproc.Caller{Key: "nobody", Secret: "wrong"}).expect("401 InvalidCredentials")
	for _, body := range []string{"", "{}", `{"access_key":"a","secret_key":"b","more":1}`, `[`} {
		b.send("POST", "session", body).expect("400 InvalidArgument")
	}
	b.send("POST", "session", strings.Repeat(" ", 17<<10)).expect("413 EntityTooLarge")

	r := b.signIn(inproc.Root).expect("200")
	require.NotContains(t, r.body, inproc.RootSecret)
	cookie := r.Cookies()[0]
	require.True(t, cookie.HttpOnly && cookie.SameSite == http.SameSiteStrictMode && !cookie.Secure && cookie.Path == "", "%v", cookie)
	info := b.session()
	require.True(t, info.User.Root)
	require.Equal(t, []string{s.s3, s.rest}, []string{info.S3URL, info.RESTURL})

	stranger := newBrowser(t, s.page)
	basic := "Basic QUtJTlBST0M6aW5wcm9jLXNlY3JldA==" // root's credentials
	for _, q := range [][2]string{{"GET", "s3/"}, {"PUT", "s3/new"}, {"POST", "api/iam/ListUsers"}, {"POST", "ticket"}} {
		for _, r := range []*response{
			b.navigate(q[0], q[1], "{}"),
			b.send(q[0], q[1], "{}", "X-Minikv-Proof", stranger.proof),
			stranger.send(q[0], q[1], "{}", "X-Minikv-Proof", b.proof, "Authorization", basic),
			stranger.send(q[0], q[1], "{}", "X-Minikv-Proof", b.proof, "Cookie", cookie.Name+"=x"+cookie.Value),
			stranger.send(q[0], q[1], "{}", "X-Minikv-Proof", b.proof, "Cookie", cookie.Name+"="+strings.Split(cookie.Value, ".")[0]+"."),
		} {
			require.Empty(t, r.expect(notSignedIn).Header.Get("WWW-Authenticate"))
		}
	}
	// A stolen session cookie does not work with another proof, even when it is given the cookie name
	// that belongs to that proof.
	name := stranger.signIn(inproc.Callers[0]).Cookies()[0].Name
	newBrowser(t, s.page).send("GET", "s3/", "", "X-Minikv-Proof", stranger.proof, "Cookie", name+"="+cookie.Value).expect(notSignedIn)
	// The admin API and the S3 port do not accept a console session.
	b.send("POST", s.rest+"/admin/v1/iam/ListUsers", "{}", "Cookie", cookie.Name+"="+cookie.Value).expect("401 AccessDenied")
	b.send("GET", s.s3+"/", "", "Cookie", cookie.Name+"="+cookie.Value).expect("403 AccessDenied")

	b.send("PUT", "s3/new", "", "Origin", s.s3).expect("403 AccessDenied")
	b.send("PUT", "s3/new", "", "Sec-Fetch-Site", "same-site").expect("403 AccessDenied")
	preflight := b.navigate("OPTIONS", "s3/new", "", "Origin", s.s3, "Access-Control-Request-Method", "PUT")
	require.Empty(t, preflight.expect(notSignedIn).Header.Get("Access-Control-Allow-Origin"))
	b.send("PUT", "s3/new", "", "Origin", s.rest, "Authorization", "AWS wrong:wrong").expect("200")

	b.send("DELETE", "session", "").expect("204")
	require.Empty(t, b.cookies("session"))

	var seen []string
	for _, r := range records() {
		if r.Port == "console" && r.Operation != "console" && r.Operation != "console-ticket" {
			seen = append(seen, strings.Join([]string{r.Operation, r.AccessKey, r.Code}, ":"))
		}
	}
	require.Subset(t, seen, []string{"console-sign-in::InvalidCredentials", "console-sign-in:AKINPROC:", "CreateBucket:AKINPROC:", "console-sign-out:AKINPROC:"})
}

func TestSessionEndsWithItsKey(t *testing.T) {
	accounts := gateway.NewAccounts(inproc.Users, nil)
	s := start(t, func(o *gateway.Options) { o.Accounts = accounts })
	root := s.signedIn(inproc.Root)
	for name, end := range map[string][2]string{
		"disabled": {"UpdateAccessKey", `"AccessKeyId":"KEY","Status":"Inactive"`},
		"deleted":  {"DeleteAccessKey", `"AccessKeyId":"KEY"`},
		"removed":  {"DeleteUser", `"Force":true`},
	} {
		who := s.CreateUser(inproc.Root, name, inproc.Allows("s3:*", "*"))
		b := s.signedIn(who)
		b.send("GET", "s3/", "").expect("200")
		root.send("POST", "api/iam/"+end[0], `{"UserName":"`+name+`",`+strings.ReplaceAll(end[1], "KEY", who.Key)+`}`).expect("200")
		b.send("GET", "s3/", "").expect(notSignedIn)
		b.send("POST", "api/sts/GetCallerIdentity", "{}").expect(notSignedIn)
		require.Nil(t, b.session().User)
		b.signIn(who).expect("401 InvalidCredentials")
	}
	users := slices.Clone(inproc.Users)
	users[0].SecretKey = "a-new-secret"
	accounts.Replace(users)
	root.send("GET", "s3/", "").expect(notSignedIn)
}

func TestSessionExpires(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.Console.SessionDuration = 50 * time.Millisecond })
	b := newBrowser(t, s.page)
	cookie := b.signIn(inproc.Root).expect("200").Cookies()[0]
	b.client.Jar = nil // the jar would drop the expired cookie before the server sees it
	harness.Eventually(t, time.Minute, "the session ends", func() error {
		if outcome := b.send("GET", "s3/", "", "Cookie", cookie.Name+"="+cookie.Value).outcome(); outcome != notSignedIn {
			return errors.New(outcome)
		}
		return nil
	})
}

func TestSignInNeedsTLSOrLoopback(t *testing.T) {
	s := start(t)
	b := newBrowser(t, s.page)
	// X-Forwarded-Proto has no effect here, because no proxy is trusted.
	remote := []string{"Host", "store.test:5000", "X-Forwarded-Proto", "https"}
	info := b.session(remote...)
	require.True(t, info.Plaintext && !info.KeySignIn)
	require.Contains(t, b.signIn(inproc.Root, remote...).expect("403 AccessDenied").body, "console.plaintext")
	// Behind a proxy on the same machine, requests come from loopback, so only the Referer and Origin
	// headers reveal the page's real URL.
	require.False(t, b.session("Referer", "http://store.test/a/b/").KeySignIn)
	secure := b.signIn(inproc.Root, "Origin", "https://store.test", "Sec-Fetch-Site", "same-origin")
	require.True(t, secure.expect("200").Cookies()[0].Secure)

	allowed := newBrowser(t, open(t, s.Store, func(o *gateway.Options) { o.Console.Plaintext = true }).page)
	info = decode[sessionInfo](allowed.signIn(inproc.Root, remote...))
	require.True(t, info.Plaintext && info.KeySignIn)
}

func TestFailedSignInsAreThrottled(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")} })
	b := newBrowser(t, s.page)
	from := []string{"X-Forwarded-For", "192.0.2.1"}
	for range 10 {
		// A successful sign-in neither counts as a failure nor resets the number of failures.
		b.signIn(inproc.Root, from...).expect("200")
		b.signIn(inproc.Caller{Key: inproc.RootKey, Secret: "wrong"}, from...).expect("401 InvalidCredentials")
	}
	require.NotEmpty(t, b.signIn(inproc.Root, from...).expect("429 TooManyFailures").Header.Get("Retry-After"))
	b.send("GET", "s3/", "", from...).expect("200")
	b.signIn(inproc.Root, "X-Forwarded-For", "192.0.2.2").expect("200")
}

func TestDevModeNeedsNoKey(t *testing.T) {
	s := start(t, func(o *gateway.Options) { o.RESTAnonymousRoot = true })
	b := newBrowser(t, s.page)
	require.Equal(t, "dev", b.session().User.Kind)
	b.send("PUT", objectPath("rest", "k"), "text").expect("200")
	require.Equal(t, "text", b.navigate("GET", b.ticket("rest", "k", "save").URL, "").body)
	b.navigate("GET", "s3/", "").expect(notSignedIn)
	b.send("GET", "s3/", "", "Host", "rebound.test").expect("403 AccessDenied")
}
