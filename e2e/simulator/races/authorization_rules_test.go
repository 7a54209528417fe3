package races

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/sigv4"
)

type caller struct{ name, key, secret string }

// These are the accounts of the simulation: the owner of the buckets, and an unrelated account.
var (
	simRoot     = caller{"root", "AKSIMROOT", "root-secret"}
	simStranger = caller{"stranger", "AKSIMOTHER", "other-secret"}
)

func simAccounts() *gateway.Accounts {
	return gateway.NewAccounts([]iam.User{
		{Account: iam.Account{AccessKey: simRoot.key, CanonicalID: bucketOwner.CanonicalID, AccountID: "111111111111"}, SecretKey: simRoot.secret},
		{Account: iam.Account{AccessKey: simStranger.key, CanonicalID: "stranger", AccountID: "222222222222"}, SecretKey: simStranger.secret},
	}, nil)
}

// simEndpoint is the S3 handler of a gateway. Requests to it are authenticated and authorized like
// those of real clients.
type simEndpoint struct {
	http.Handler
	t    *testing.T
	name string
}

func (g *simGate) endpoint(t *testing.T) *simEndpoint { return &simEndpoint{g.gate.S3(), t, g.name} }

// send signs a request for a service, sends it, and returns the response's status and body.
func (d *simEndpoint) send(who caller, service, method, target, body string, header ...string) (status int, answer []byte) {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header.Set("Content-Length", strconv.Itoa(len(body)))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	sum := sha256.Sum256([]byte(body))
	signer := sigv4.Signer{AccessKey: who.key, SecretKey: who.secret, Region: "us-east-1", Service: service}
	if _, err := signer.Sign(r, hex.EncodeToString(sum[:]), time.Now()); err != nil {
		d.t.Error(err)
	}
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	return w.Code, w.Body.Bytes()
}

// iam calls an IAM action as root. params are alternating names and values.
func (d *simEndpoint) iam(verb string, params ...string) (status int, answer []byte) {
	form := url.Values{"Action": {verb}, "Version": {"2010-05-08"}}
	for i := 0; i < len(params); i += 2 {
		form.Set(params[i], params[i+1])
	}
	return d.send(simRoot, "iam", http.MethodPost, "/", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
}

// object sends a GET or PUT for an object in bucket, and returns the status. The request carries
// the rule number as its User-Agent, which numberedPolicy tests.
func (d *simEndpoint) object(who caller, method, bucket string, number int) int {
	key := map[string]string{http.MethodGet: "/k", http.MethodPut: "/new"}[method]
	status, _ := d.send(who, "s3", method, "/"+bucket+key, "", "User-Agent", strconv.Itoa(number))
	return status
}

// numberedPolicy returns a policy that admits only the requests whose User-Agent is number. For an
// even number, it allows only those requests. For an odd number, it allows all requests and denies
// the others.
func numberedPolicy(number int, who, bucket string) string {
	statement := func(effect, condition string) string {
		return fmt.Sprintf(`{"Effect":"%s",%s"Action":"s3:*","Resource":"arn:aws:s3:::%s/*","Condition":{%s}}`, effect, who, bucket, condition)
	}
	statements := statement("Allow", fmt.Sprintf(`"StringEquals":{"aws:UserAgent":"%d"}`, number))
	if number%2 == 1 {
		statements = statement("Allow", "") + "," + statement("Deny", fmt.Sprintf(`"StringNotEquals":{"aws:UserAgent":"%d"}`, number))
	}
	return `{"Version":"2012-10-17","Statement":[` + statements + `]}`
}

// newAccessControls creates the buckets, users and keys of the test, and returns its access
// controls, each with rule 0 in force.
func newAccessControls(t *testing.T, d *simEndpoint) []*accessControl {
	keys := new(keyLifecycle)
	same := func(rule, number int) bool { return rule == number }
	controls := []*accessControl{
		{
			name: "policy of a bucket", allows: same,
			change: func(d *simEndpoint, number int) bool {
				status, _ := d.send(simRoot, "s3", http.MethodPut, "/ruled?policy", numberedPolicy(number, `"Principal":{"AWS":"222222222222"},`, "ruled"))
				return status == http.StatusNoContent
			},
			request: func(d *simEndpoint, method string, number int) int {
				return d.object(simStranger, method, "ruled", number)
			},
		},
		{
			name: "policy of a user", allows: same,
			change: func(d *simEndpoint, number int) bool {
				status, _ := d.iam("PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", numberedPolicy(number, "", "own"))
				return status == http.StatusOK
			},
			request: func(d *simEndpoint, method string, number int) int { return d.object(keys.ann, method, "own", number) },
		},
		{
			name: "public access block", allows: func(rule, _ int) bool { return rule%2 == 0 },
			change: func(d *simEndpoint, number int) bool {
				status, _ := d.send(simRoot, "s3", http.MethodPut, "/public?publicAccessBlock", fmt.Sprintf(
					"<PublicAccessBlockConfiguration><RestrictPublicBuckets>%t</RestrictPublicBuckets></PublicAccessBlockConfiguration>", number%2 == 1))
				return status == http.StatusOK
			},
			request: func(d *simEndpoint, method string, number int) int {
				return d.object(simStranger, method, "public", number)
			},
		},
		{name: "access key", allows: keys.allows, change: keys.change, request: keys.request},
	}
	for _, bucket := range []string{"ruled", "own", "public"} {
		for _, path := range []string{"/" + bucket, "/" + bucket + "/k"} {
			status, answer := d.send(simRoot, "s3", http.MethodPut, path, "")
			require.Equal(t, http.StatusOK, status, "%s", answer)
		}
	}
	status, answer := d.send(simRoot, "s3", http.MethodPut, "/public?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::public/*"}}`)
	require.Equal(t, http.StatusNoContent, status, "%s", answer)
	for _, user := range []string{"ann", "bob"} {
		status, answer = d.iam("CreateUser", "UserName", user)
		require.Equal(t, http.StatusOK, status, "%s", answer)
	}
	status, answer = d.iam("PutUserPolicy", "UserName", "bob", "PolicyName", "p", "PolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}`)
	require.Equal(t, http.StatusOK, status, "%s", answer)
	keys.ann = d.newKey("ann")
	for _, l := range controls {
		l.answers = map[bool]int{}
		require.True(t, l.change(d, 0), l.name)
	}
	return controls
}

// newKey creates an access key for a user. If the request fails, it returns the zero caller, and
// the key may or may not have been created.
func (d *simEndpoint) newKey(user string) caller {
	status, answer := d.iam("CreateAccessKey", "UserName", user)
	if status != http.StatusOK {
		return caller{}
	}
	var made struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	if err := xml.Unmarshal(answer, &made); err != nil {
		d.t.Error(err)
	}
	return caller{user, made.Key.AccessKeyId, made.Key.SecretAccessKey}
}

// rulesPerKey is the number of consecutive rules that concern one access key: the key is created,
// disabled, enabled and deleted. The next rule creates a new key.
const rulesPerKey = 4

// keyLifecycle is the state of the access control that creates, disables, enables and deletes the
// access keys of the user bob.
type keyLifecycle struct {
	ann caller // a user whose key never changes

	mu  sync.Mutex
	bob []caller // one entry per key; only the last key may still exist
}

func (k *keyLifecycle) callerFor(number int) caller {
	k.mu.Lock()
	defer k.mu.Unlock()
	if n := number / rulesPerKey; n < len(k.bob) {
		return k.bob[n]
	}
	return caller{}
}

func (k *keyLifecycle) allows(rule, number int) bool {
	return rule/rulesPerKey == number/rulesPerKey && rule%2 == 0
}

func (k *keyLifecycle) request(d *simEndpoint, method string, number int) int {
	who := k.callerFor(number)
	if who.key == "" {
		return 0
	}
	return d.object(who, method, "own", number)
}

func (k *keyLifecycle) change(d *simEndpoint, number int) bool {
	key := k.callerFor(number).key
	switch number % rulesPerKey {
	case 0:
		made := d.newKey("bob")
		if made.key != "" {
			k.mu.Lock()
			k.bob = append(k.bob, made)
			k.mu.Unlock()
		}
		return made.key != ""
	case 3:
		status, _ := d.iam("DeleteAccessKey", "UserName", "bob", "AccessKeyId", key)
		// 404 means that an earlier request, which got no response, has deleted the key.
		return status == http.StatusOK || status == http.StatusNotFound
	}
	status, _ := d.iam("UpdateAccessKey", "UserName", "bob", "AccessKeyId", key, "Status", map[int]string{1: "Inactive", 2: "Active"}[number%rulesPerKey])
	return status == http.StatusOK
}
