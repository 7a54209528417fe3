package inproc

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/sigv4"
)

// These are common results of Sender.Send.
const (
	Denied      = "403 AccessDenied"
	Unsupported = "501 NotImplemented"
	Unsigned    = "401 AccessDenied"
)

// Transport sends requests to a Store. Parallel tests cannot share http.DefaultTransport, because
// each httptest.Server closes that one's idle connections, which can fail a request that has just
// got a response without a body.
var Transport = new(http.Transport)

// Caller is an identity that signs requests. Without a key it is anonymous.
type Caller struct{ Name, Key, Secret string }

// Root is the root user of the store.
var Root = Caller{"root", RootKey, RootSecret}

// Callers lists four identities: the owner of the buckets that Reset creates, another account, an
// anonymous client, and root.
var Callers = []Caller{
	{"owner", OtherKey, OtherSecret}, {"other", ThirdKey, ThirdSecret}, {"anonymous", "", ""}, {"root", RootKey, RootSecret},
}

// Sender sends raw HTTP requests to a store, signed as a Caller.
type Sender struct {
	*Store
	T testing.TB
	// Upload is the ID of the multipart upload that Reset creates.
	Upload string
	REST   string // the URL of the REST port; set by ServeREST

	User, Session Caller // an IAM user and an STS session of the owner's account
	Presigns      bool   // if set, S3 requests use presigned URLs
}

// Reset creates the bucket "bkt" with the object "k" and a multipart upload for that key, and the
// empty bucket "empty".
func (x *Sender) Reset() {
	owner := Callers[0]
	for _, path := range []string{"/bkt", "/empty"} {
		x.Send(x.URL, owner, "PUT", path, "")
	}
	require.Equal(x.T, "200", x.Send(x.URL, owner, "PUT", "/bkt/k", "kept"))
	a, body := x.Do(x.URL, owner, "POST", "/bkt/k?uploads", "")
	require.Equal(x.T, 200, a.StatusCode, body)
	var up struct{ UploadId string }
	require.NoError(x.T, xml.Unmarshal(body, &up))
	x.Upload = up.UploadId
}

// SendOperation sends the simplest request for op, and returns the result as Send does.
func (x *Sender) SendOperation(op *s3.Operation, who Caller) string {
	// A form upload carries its signature in the form fields.
	if op.Name == "PostObject" {
		return x.Send(x.URL, Caller{}, op.Method, "/bkt", FormOf(who, x.tokenField(who)...), op.Header, FormType)
	}
	target, header := x.RequestOf(op)
	return x.Send(x.URL, who, op.Method, target, S3Bodies[op.Name], header...)
}

// RequestOf returns the target and the headers of the simplest request for op.
func (x *Sender) RequestOf(op *s3.Operation) (target string, header []string) {
	path := map[s3.Level]string{s3.LevelService: "/", s3.LevelBucket: "/bkt", s3.LevelObject: "/bkt/k"}[op.Level]
	q := url.Values{}
	for _, name := range []string{op.Query, op.Query2} {
		switch name {
		case "":
		case "uploadId":
			q.Set(name, x.Upload)
		case "partNumber":
			q.Set(name, "1")
		default:
			q.Set(name, op.Value)
		}
	}
	switch op.Name {
	case "CopyObject", "UploadPartCopy":
		header = []string{op.Header, "/bkt/k", "x-amz-metadata-directive", "REPLACE"}
	case "RenameObject":
		header = []string{"x-amz-rename-source", "k"}
	case "DeleteBucket":
		path = "/empty"
	case "PutBucketAcl", "PutObjectAcl":
		header = []string{"x-amz-acl", "private"}
	case "DeleteObjects":
		sum := md5.Sum([]byte(S3Bodies[op.Name]))
		header = []string{"Content-MD5", base64.StdEncoding.EncodeToString(sum[:])}
	case "GetObjectAttributes":
		header = []string{"x-amz-object-attributes", "ETag"}
	default:
		if op.Header != "" {
			header = []string{op.Header, "x"}
		}
	}
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	return path, header
}

// FormType is the content type of the bodies that FormOf returns.
const FormType = "multipart/form-data; boundary=x"

// FormOf returns the body of a form upload (PostObject) for the key "k", signed with Signature
// Version 2. more lists additional fields as alternating names and values.
func FormOf(who Caller, more ...string) string {
	fields := append([]string{"key", "k"}, more...)
	if who.Key != "" {
		conditions := `{"bucket":"bkt"},{"key":"k"}`
		for i := 0; i < len(more); i += 2 {
			conditions += fmt.Sprintf(",{%q:%q}", more[i], more[i+1])
		}
		policy := base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2999-01-01T00:00:00Z","conditions":[` + conditions + `]}`))
		m := hmac.New(sha1.New, []byte(who.Secret))
		m.Write([]byte(policy))
		fields = append(fields, "policy", policy, "AWSAccessKeyId", who.Key, "signature", base64.StdEncoding.EncodeToString(m.Sum(nil)))
	}
	form := ""
	for i, value := range append(fields, "file", "text") {
		if i%2 == 0 {
			form += "--x\r\nContent-Disposition: form-data; name=" + value + "\r\n\r\n"
		} else {
			form += value + "\r\n"
		}
	}
	return form + "--x--\r\n"
}

// S3Bodies maps the names of the operations that need a request body to a minimal body.
var S3Bodies = map[string]string{
	"PutBucketCors":                      "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
	"PutBucketDefaultStorageClass":       "<DefaultStorageClassConfiguration><DefaultStorageClass>STANDARD</DefaultStorageClass></DefaultStorageClassConfiguration>",
	"PutBucketAbac":                      "<AbacStatus><Status>Disabled</Status></AbacStatus>",
	"PutBucketAccelerateConfiguration":   "<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>",
	"PutBucketEncryption":                "<ServerSideEncryptionConfiguration><Rule><BucketKeyEnabled>false</BucketKeyEnabled></Rule></ServerSideEncryptionConfiguration>",
	"PutBucketLogging":                   "<BucketLoggingStatus/>",
	"PutBucketNotificationConfiguration": "<NotificationConfiguration/>",
	"PutBucketOwnershipControls":         "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>",
	"PutBucketPolicy":                    `{"Statement":{"Effect":"Allow","Principal":{"AWS":"000000000000"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*"}}`,
	"PutBucketLifecycleConfiguration":    "<LifecycleConfiguration><Rule><Status>Disabled</Status><Prefix/><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>",
	"PutBucketWebsite":                   "<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument></WebsiteConfiguration>",
	"PutBucketRequestPayment":            "<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>",
	"PutBucketTagging":                   "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
	"PutPublicAccessBlock":               "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>",
	"DeleteObjects":                      "<Delete><Object><Key>k</Key></Object></Delete>",
	"PutObjectTagging":                   "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
	"CompleteMultipartUpload":            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>x</ETag></Part></CompleteMultipartUpload>",
}

// Send sends a request and returns its status, followed by the error code if there is one, as in
// "403 AccessDenied".
func (x *Sender) Send(base string, who Caller, method, target, body string, header ...string) string {
	a, b := x.Do(base, who, method, target, body, header...)
	code := a.Header.Get("x-minio-error-code")
	var e struct{ Code string }
	if a.StatusCode >= 300 && len(b) > 0 && xml.Unmarshal(b, &e) != nil {
		require.NoError(x.T, json.Unmarshal(b, &e), "%s", b)
	}
	return strings.TrimSpace(fmt.Sprint(a.StatusCode, " ", code, e.Code))
}

// Do sends a request and returns the response and its body. header lists alternating names and
// values.
func (x *Sender) Do(base string, who Caller, method, target, body string, header ...string) (*http.Response, []byte) {
	req, err := http.NewRequestWithContext(x.T.Context(), method, base+target, strings.NewReader(body))
	require.NoError(x.T, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	if host := req.Header.Get("Host"); host != "" {
		req.Host = host
	}
	token := ""
	if field := x.tokenField(who); field != nil {
		token = field[1]
	}
	signer := sigv4.Signer{AccessKey: who.Key, SecretKey: who.Secret, Region: "us-east-1", Service: "s3"}
	switch {
	case who.Key == "":
	case base == x.REST && token == "":
		req.SetBasicAuth(who.Key, who.Secret)
	case base == x.URL && x.Presigns:
		if token != "" {
			q := req.URL.Query()
			q.Set("X-Amz-Security-Token", token)
			req.URL.RawQuery = q.Encode()
		}
		to, err := signer.Presign(method, req.URL.String(), req.Header, time.Minute, time.Now())
		require.NoError(x.T, err)
		req.URL, err = url.Parse(to)
		require.NoError(x.T, err)
	default:
		if token != "" {
			req.Header.Set("X-Amz-Security-Token", token)
		}
		sum := sha256.Sum256([]byte(body))
		_, err := signer.Sign(req, hex.EncodeToString(sum[:]), time.Now())
		require.NoError(x.T, err)
	}
	a, err := Transport.RoundTrip(req)
	require.NoError(x.T, err)
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	require.NoError(x.T, err)
	return a, b
}

// tokenField returns the name and the value of the form field with the caller's session token, or
// nil if the caller is not x.Session.
func (x *Sender) tokenField(who Caller) []string {
	if who.Key == "" || who != x.Session {
		return nil
	}
	return []string{"x-amz-security-token", x.tokens[who.Key]}
}

// ServeREST opens another gateway whose REST API serves the bucket "bkt", and sets x.REST to its
// URL.
func (x *Sender) ServeREST() {
	l, url := listen(x.T)
	x.REST = url
	x.OpenGateway(func(o *gateway.Options) {
		// A gateway's REST API serves only a bucket of its first account, so move the bucket's owner to
		// the front.
		users := slices.Clone(Users)
		if row, err := x.Objects.Bucket(x.T.Context(), objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: "bkt"}); err == nil {
			i := slices.IndexFunc(users, func(u iam.User) bool { return u.CanonicalID == row.Owner })
			users[0], users[i] = users[i], users[0]
		}
		o.Accounts = gateway.NewAccounts(users, nil)
		o.REST, o.RESTBucket, o.RESTBucketOnDemand = l, "bkt", true
		// Two gateways with the same name would keep taking the background workers from each other.
		if o.Node != "" {
			o.Node += "-rest"
		}
		o.Metrics = prometheus.NewRegistry()
		o.Pprof = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	})
}

// FindOperation returns the operation with the given name from the table in gateway/s3, or nil.
func FindOperation(name string) *s3.Operation {
	for _, op := range s3.Operations() {
		if op.Name == name {
			return &op
		}
	}
	return nil
}

// SetOwnership sets the object ownership of a bucket, or deletes the setting if o is empty.
func (x *Sender) SetOwnership(bucket, o string) {
	x.T.Helper()
	if o == "" {
		require.Equal(x.T, "204", x.Send(x.URL, Callers[0], "DELETE", bucket+"?ownershipControls", ""))
		return
	}
	body := "<OwnershipControls><Rule><ObjectOwnership>" + o + "</ObjectOwnership></Rule></OwnershipControls>"
	require.Equal(x.T, "200", x.Send(x.URL, Callers[0], "PUT", bucket+"?ownershipControls", body))
}

// BeginUpload creates a multipart upload and returns its ID.
func (x *Sender) BeginUpload(who Caller, target string, header ...string) (id string) {
	a, body := x.Do(x.URL, who, "POST", target+"?uploads", "", header...)
	require.Equal(x.T, 200, a.StatusCode, "%s", body)
	var up struct{ UploadId string }
	require.NoError(x.T, xml.Unmarshal(body, &up))
	return up.UploadId
}

// CompleteUpload uploads one part and completes the multipart upload. It returns the result as Send
// does.
func (x *Sender) CompleteUpload(who Caller, target, id string) string {
	a, body := x.Do(x.URL, who, "PUT", target+"?partNumber=1&uploadId="+id, "text")
	require.Equal(x.T, 200, a.StatusCode, "%s", body)
	return x.Send(x.URL, who, "POST", target+"?uploadId="+id,
		"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+a.Header.Get("ETag")+"</ETag></Part></CompleteMultipartUpload>")
}

// Expect sends a request to the S3 port, and requires that Send returns want.
func (x *Sender) Expect(want string, who Caller, method, target, body string, header ...string) {
	x.T.Helper()
	require.Equal(x.T, want, x.Send(x.URL, who, method, target, body, header...), "%s: %s %s %v", who.Name, method, target, header)
}
