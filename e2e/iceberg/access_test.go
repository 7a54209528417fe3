//go:build e2e

package iceberg

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/server/audit"
)

var users atomic.Int64

func policy(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func (l lake) iam() *inproc.Store { return &inproc.Store{T: l, URL: l.url} }

// user returns the lake as a new user with the given policy sees it.
func (l lake) user(statements ...string) lake {
	return l.as(l.iam().CreateUser(root, fmt.Sprint("user-", users.Add(1)), policy(statements...)))
}

const tokenPath = "/_iceberg/v1/oauth/tokens"

func (l lake) signIn() response {
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {l.who.Key}, "client_secret": {l.who.Secret}}
	return l.as(inproc.Caller{}).send("POST", tokenPath, strings.ReplaceAll(form.Encode(), "L", "%4C")) // a secret may have LAKE
}

func (l lake) token() string {
	var issued struct {
		Token   string `json:"access_token"`
		Seconds int    `json:"expires_in"`
	}
	text := l.signIn().text
	require.NoError(l, json.Unmarshal([]byte(text), &issued))
	require.Equal(l, 3600, issued.Seconds, text)
	return issued.Token
}

func tokens(l lake) {
	l.create("orders")
	l.as(inproc.Caller{}).want(unsigned, "GET", orders, "")
	l.bearing("nonsense").want(unsigned, "GET", orders, "")
	require.Contains(l, l.as(inproc.Caller{Key: root.Key, Secret: "wrong"}).signIn().text, "invalid_client")
	user := l.user(inproc.AllowsAll)
	token := user.token()
	for _, n := range l.nodes {
		l.via(n).bearing(token).want("200", "POST", orders, update)
	}

	// Only the secret renews a token.
	renewal := "grant_type=urn:ietf:params:oauth:grant-type:token-exchange&subject_token=" + token +
		"&subject_token_type=urn:ietf:params:oauth:token-type:access_token"
	basic := l.as(inproc.Caller{}, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.who.Key+":"+user.who.Secret)))
	require.Equal(l, "401", l.bearing(token).send("POST", tokenPath, renewal).summary)
	require.Equal(l, "200", basic.send("POST", tokenPath, renewal).summary)
	require.Contains(l, basic.send("POST", tokenPath, "grant_type=password").text, "unsupported_grant_type")

	// Neither kind of token works as the other, although the gateway has cached both.
	session, sessionToken, _ := l.iam().STS(user.who, "GetSessionToken")
	l.as(session, "X-Amz-Security-Token", sessionToken).load()
	l.bearing(sessionToken).want(unsigned, "GET", orders, "")
	l.as(user.who, "X-Amz-Security-Token", token).want(unsigned, "GET", orders, "")
	require.Equal(l, "401", l.as(session).signIn().summary)
	require.Equal(l, "400", l.bearing(token).send("GET", "/"+l.bucket+"/"+entry, "").summary)

	require.Empty(l, l.iam().IAM(root, nil, "UpdateAccessKey", "UserName", user.who.Name, "AccessKeyId", user.who.Key, "Status", "Inactive"))
	for _, n := range l.nodes {
		require.Equal(l, "401", user.via(n).signIn().summary)
		l.via(n).bearing(token).want(unsigned, "GET", orders, "")
	}
}

// signatures uses the AWS SDK's generic signer, which encodes the path twice.
func signatures(l lake) {
	l.namespace("sales", "e u")
	for _, encode := range []func([]byte) string{nil, hex.EncodeToString, base64.StdEncoding.EncodeToString} {
		send := func(service, path, body string) string {
			r, _ := l.request("POST", path, body)
			sum := sha256.Sum256([]byte(`{"removals":["a"]}`))
			if encode != nil {
				r.Header.Set("X-Amz-Content-Sha256", encode(sum[:]))
			}
			r.ContentLength = -1 // chunked
			keys := aws.Credentials{AccessKeyID: root.Key, SecretAccessKey: root.Secret}
			require.NoError(l, v4.NewSigner().SignHTTP(l.Context(), keys, r, hex.EncodeToString(sum[:]), service, "us-east-1", time.Now()))
			return l.roundTrip(r).summary
		}
		path := l.path("namespaces/sales%1Fe%20u/properties")
		for _, service := range []string{"s3", "s3tables", "execute-api"} {
			require.Equal(l, "200", send(service, path, `{"removals":["a"]}`))
			require.Contains(l, []string{invalid, unsigned}, send(service, path, `{"removals":["b"]}`))
		}
		require.Equal(l, unsigned, send("sts", path, `{"removals":["a"]}`))
		require.Contains(l, []string{"400", "403"}, send("s3", "/"+l.bucket+"/a%20b?uploads", `{"removals":["a"]}`), "S3 stays strict")
	}
}

func onePrefix(l lake) {
	l.namespace("hr")
	private := l.want("200", "POST", "namespaces/hr/tables", creation("pay"))
	objects := inproc.Statement("Allow", "s3:*Object", l.bucket+"/sales/*", "")
	user := l.user(objects, inproc.Statement("Allow", "s3:ListBucket", l.bucket, `'StringLike':{'s3:prefix':'sales/*'}`))
	user.exercise()
	user.create("orders")
	user.s3("PUT", "sales/.iceberg/entries/forged", l.s3("GET", "hr/.iceberg/entries/pay", ""))
	before := l.keys("")
	for _, caller := range []lake{user, l.bearing(user.token())} {
		for _, row := range [][3]string{
			{"GET", "namespaces"}, {"GET", "namespaces/hr/tables"}, {"GET", "namespaces/hr/tables/missing"},
			{"GET", tables + "/forged"}, {"POST", tables + "/forged", update}, {"DELETE", tables + "/forged" + purge},
			{"POST", "namespaces/sales/register", registration("t", private.MetadataLocation)},
			{"POST", "namespaces/sales/register", registration("t", "LAKE/hr/missing")},
			{"POST", tables, creation("t", located("LAKE/hr/t"))},
			{"POST", tables, creation("t", located("LAKE/hr/t"), `"stage-create":true`)},
			{"POST", orders, "{" + setProperty("write.metadata.path", "LAKE/hr") + "}"},
			{"POST", "tables/rename", renaming("sales/orders", "hr/orders")},
		} {
			caller.want(forbidden, row[0], row[1], row[2])
		}
	}
	require.Equal(l, before, l.keys(""))

	lister := l.user(objects, inproc.Statement("Allow", "s3:ListBucket", l.bucket, `'StringEquals':{'s3:prefix':'','s3:delimiter':'/'}`))
	require.Contains(l, lister.want("200", "GET", "namespaces", "").text, `[["sales"]]`)
	lister.want(forbidden, "GET", tables+"/missing", "") // as in S3, only a caller who may list a key learns of its absence
}

func conditions(l lake) {
	file := l.key(l.create("orders").MetadataLocation)
	l.s3("PUT", file+"?tagging", "<Tagging><TagSet><Tag><Key>class</Key><Value>secret</Value></Tag></TagSet></Tagging>")
	for _, row := range [][3]string{
		{forbidden, "s3:GetObject", `'StringEquals':{'s3:ExistingObjectTag/class':'secret'}`},
		{forbidden, "s3:*", `'IpAddress':{'aws:SourceIp':'127.0.0.0/8'}`},
		{forbidden, "s3:*", `'Bool':{'aws:SecureTransport':'false'}`},
		{forbidden, "s3:PutObject", `'Null':{'s3:x-amz-server-side-encryption':'true'}`},
		{"200", "s3:*", `'NotIpAddress':{'aws:SourceIp':'127.0.0.0/8'}`},
		{"200", "s3:PutObject", `'Null':{'s3:if-match':'true','s3:if-none-match':'true'}`},
	} {
		user := l.user(inproc.AllowsAll, inproc.Statement("Deny", row[1], "*", row[2]))
		user.want(row[0], "POST", orders, update)
		l.bearing(user.token()).want(row[0], "POST", orders, update)
		l.as(user.who, "X-Forwarded-For", "192.0.2.1", "X-Forwarded-Proto", "https").want(row[0], "POST", orders, update)
		l.as(user.who, "X-Amz-Server-Side-Encryption", "AES256").want(invalid, "POST", orders, update)
	}
}

func sessionPolicy(l lake) {
	l.create("orders")
	user, reads := l.user(inproc.AllowsAll), inproc.Allows("s3:GetObject", "*")
	session, token, code := l.iam().STS(user.who, "AssumeRole", "Policy", reads)
	require.Empty(l, code)
	limitedKey := l.newKey("CreateAccessKey", fmt.Sprintf(`{"UserName":%q,"PolicyDocument":%q}`, user.who.Name, reads))
	for _, reader := range []lake{l.as(session, "X-Amz-Security-Token", token), l.bearing(limitedKey.token())} {
		reader.load()
		reader.want(forbidden, "POST", orders, update)
		reader.want(forbidden, "DELETE", orders, "")
	}
}

func (l lake) newKey(action, request string) lake {
	var made struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	require.NoError(l, l.nodes[0].Operate("iam/"+action, json.RawMessage(request), &made))
	return l.as(inproc.Caller{Key: made.AccessKey.AccessKeyId, Secret: made.AccessKey.SecretAccessKey})
}

func otherAccount(l lake) {
	const account = `{"AccountName":"tenant"}`
	l.create("orders")
	harness.RESTAsRoot(l.T, l.nodes[0], "POST", "/admin/v1/iam/CreateAccount", account)
	tenant := l.newKey("CreateAccountAccessKey", account)
	tenant.another(l.T).as(root).want(forbidden, "GET", tables, "")
	bearer := l.bearing(tenant.token())
	bearer.want(forbidden, "GET", orders, "")
	l.s3("DELETE", "?publicAccessBlock", "")
	l.s3("PUT", "?policy", policy(`{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::`+l.bucket+`/*"}`))
	bearer.load()
	bearer.want(forbidden, "POST", orders, update)
	l.s3("PUT", "?requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>")
	bearer.want(forbidden, "GET", orders, "")
	l.as(tenant.who, "X-Amz-Request-Payer", "requester").load()
}

// eventually waits until the result of get has a text.
func (l lake) eventually(text string, get func() string) {
	l.Helper()
	harness.Eventually(l, time.Minute, "a result with "+text, func() error {
		if got := get(); !strings.Contains(got, text) {
			return fmt.Errorf("got %.500s", got)
		}
		return nil
	})
}

func rateLimit(l lake) {
	l.bucket = "limited"
	l.s3("PUT", "", "")
	l = l.bearing(l.token())
	l.eventually("SlowDown", func() string { return l.send("GET", l.path("namespaces"), "").text })
}

func logs(l lake) {
	l.s3("PUT", "?policy", policy(`{"Effect":"Allow","Principal":{"Service":"logging.s3.amazonaws.com"},
		"Action":"s3:PutObject","Resource":"arn:aws:s3:::`+l.bucket+`/logs/*"}`))
	l.s3("PUT", "?logging", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>"+l.bucket+
		"</TargetBucket><TargetPrefix>logs/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>")
	user := l.user(inproc.AllowsAll, inproc.Statement("Deny", "s3:PutObject", "*/denied", ""))
	token := user.token()
	bearer := l.bearing(token)
	first := l.key(bearer.create("orders").MetadataLocation)
	bearer.want("204", "POST", "transactions/commit", transaction("orders", setProperty("a", "b")))
	bearer.want(forbidden, "POST", tables, creation("denied"))
	bearer.want("204", "DELETE", orders+purge, "")
	all := func(l lake, prefix string) func() string {
		return func() (text string) {
			for _, key := range l.keys(prefix) {
				text += l.s3("GET", key, "")
			}
			return text
		}
	}
	for _, line := range []string{"REST.POST.ICEBERG", "BATCH.PUT.OBJECT " + entry, "BATCH.DELETE.OBJECT " + first} {
		l.eventually(line, all(l, "logs/"))
	}
	trail := l
	trail.bucket = "audit"
	records := func() (text string) {
		for line := range strings.Lines(all(trail, "")()) {
			if strings.Contains(line, user.who.Key) {
				var r audit.Record
				require.NoError(l, json.Unmarshal([]byte(line), &r))
				text += fmt.Sprintln(r.Operation, r.Action, r.Allowed, r.Key)
			}
		}
		return text
	}
	for _, record := range []string{
		"IcebergGetToken", "IcebergCommitTransaction s3:PutObject true " + entry, "IcebergCommitTransaction s3:GetObject true " + first,
		"IcebergCreateTable s3:PutObject false sales/.iceberg/entries/denied", "IcebergDropTable s3:DeleteObject true " + first,
	} {
		l.eventually(record, records)
	}
	logged := all(trail, "")() + all(l, "logs/")() + l.nodes[0].Log()
	require.False(l, strings.Contains(logged, token) || strings.Contains(logged, user.who.Secret), "a log has a credential")
}

// farListener reports that its clients, which are on loopback, are other machines.
type farListener struct{ net.Listener }

func (l farListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return farConn{conn}, err
}

type farConn struct{ net.Conn }

func (farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

// TestOAuthNeedsTLSFromOtherMachines checks I16.
func TestOAuthNeedsTLSFromOtherMachines(t *testing.T) {
	t.Parallel()
	startFar := func(plaintext bool, proxies ...netip.Prefix) lake {
		store := inproc.Start(t, func(o *gateway.Options) {
			o.Iceberg, o.PlaintextBasic = true, plaintext
			o.TrustedProxies = proxies
			o.S3 = farListener{o.S3}
		})
		return lake{client: http.DefaultClient, url: store.URL, who: inproc.Root}.another(t)
	}
	lenient, strict := startFar(true), startFar(false)
	lenient.bearing(lenient.token()).create("orders")
	require.Contains(t, strict.signIn().text, "without TLS")
	strict.says(strict.bearing("any").want(invalid, "GET", tables, ""), "without TLS")

	forwarded := []string{"Authorization", "Bearer any", "X-Forwarded-Proto", "https"}
	strict.says(strict.as(inproc.Caller{}, forwarded...).want(invalid, "GET", tables, ""), "without TLS")
	proxied := startFar(false, netip.MustParsePrefix("192.0.2.1/32"))
	proxied.says(proxied.bearing("any").want(invalid, "GET", tables, ""), "without TLS")
	proxied.as(inproc.Caller{}, forwarded...).want(unsigned, "GET", tables, "")
}

func TestTokensExpire(t *testing.T) {
	t.Parallel()
	store := inproc.Start(t, func(o *gateway.Options) { o.Iceberg = true })
	l := lake{client: http.DefaultClient, url: store.URL, who: inproc.Root}.another(t)
	caller, err := store.Gateway.Callers.Find(t.Context(), inproc.RootKey)
	require.NoError(t, err)
	token, _, err := store.Gateway.Callers.IssueBearer(t.Context(), caller, 2*time.Second)
	require.NoError(t, err)
	l.eventually("expired", func() string { return l.bearing(token).send("GET", l.path(tables), "").text })
	l.bearing(token).want(unsigned, "GET", tables, "")
}
