package iam

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/rest"
	"minikv/gateway/s3"
)

// answers are what callers get: a status, with the code of an error. A user of the owner's account
// whose policy allows all, and a session of that user, get what the owner gets.
type answers struct{ owner, other, anonymous, root string }

// private answers the owner of the bucket only. Root is another account here.
func private(owner string) answers {
	return answers{owner, inproc.Denied, inproc.Denied, inproc.Denied}
}

// missing is not implemented, whoever asks; only strangers are told less.
var missing = answers{inproc.Unsupported, inproc.Unsupported, inproc.Denied, inproc.Unsupported}

// s3Permissions has a row for each operation of gateway/s3's table.
var s3Permissions = map[string]answers{
	"AbortMultipartUpload":                             private("204"),
	"CompleteMultipartUpload":                          private("400 InvalidPart"),
	"CopyObject":                                       private("200"),
	"CreateBucket":                                     {"200", "409 BucketAlreadyExists", inproc.Denied, "409 BucketAlreadyExists"},
	"CreateBucketMetadataConfiguration":                missing,
	"CreateBucketMetadataTableConfiguration":           missing,
	"CreateMultipartUpload":                            private("200"),
	"CreateSession":                                    missing,
	"DeleteBucket":                                     private("204"),
	"DeleteBucketAnalyticsConfiguration":               private("404 NoSuchConfiguration"),
	"DeleteBucketCors":                                 private("204"),
	"DeleteBucketEncryption":                           private("204"),
	"DeleteBucketIntelligentTieringConfiguration":      private("404 NoSuchConfiguration"),
	"DeleteBucketInventoryConfiguration":               private("404 NoSuchConfiguration"),
	"DeleteBucketLifecycle":                            private("204"),
	"DeleteBucketMetadataConfiguration":                private("204"),
	"DeleteBucketMetadataTableConfiguration":           private("204"),
	"DeleteBucketMetricsConfiguration":                 private("404 NoSuchConfiguration"),
	"DeleteBucketOwnershipControls":                    private("204"),
	"DeleteBucketPolicy":                               private("204"),
	"DeleteBucketReplication":                          private("204"),
	"DeleteBucketTagging":                              private("204"),
	"DeleteBucketWebsite":                              private("204"),
	"DeleteObject":                                     private("204"),
	"DeleteObjectAnnotation":                           missing,
	"DeleteObjects":                                    private("200"),
	"DeleteObjectTagging":                              private("204"),
	"DeletePublicAccessBlock":                          private("204"),
	"GetBucketAbac":                                    private("200"),
	"GetBucketAccelerateConfiguration":                 private("200"),
	"GetBucketAcl":                                     private("200"),
	"GetBucketAnalyticsConfiguration":                  private("404 NoSuchConfiguration"),
	"GetBucketCors":                                    private("404 NoSuchCORSConfiguration"),
	"GetBucketEncryption":                              private("404 ServerSideEncryptionConfigurationNotFoundError"),
	"GetBucketIntelligentTieringConfiguration":         private("404 NoSuchConfiguration"),
	"GetBucketInventoryConfiguration":                  private("404 NoSuchConfiguration"),
	"GetBucketLifecycleConfiguration":                  private("404 NoSuchLifecycleConfiguration"),
	"GetBucketLocation":                                private("200"),
	"GetBucketLogging":                                 private("200"),
	"GetBucketMetadataConfiguration":                   private("404 MetadataConfigurationNotFound"),
	"GetBucketMetadataTableConfiguration":              private("404 MetadataConfigurationNotFound"),
	"GetBucketMetricsConfiguration":                    private("404 NoSuchConfiguration"),
	"GetBucketNotificationConfiguration":               private("200"),
	"GetBucketOwnershipControls":                       private("404 OwnershipControlsNotFoundError"),
	"GetBucketPolicy":                                  private("404 NoSuchBucketPolicy"),
	"GetBucketPolicyStatus":                            private("404 NoSuchBucketPolicy"),
	"GetBucketReplication":                             private("404 ReplicationConfigurationNotFoundError"),
	"GetBucketRequestPayment":                          private("200"),
	"GetBucketTagging":                                 private("404 NoSuchTagSet"),
	"GetBucketVersioning":                              private("200"),
	"GetBucketWebsite":                                 private("404 NoSuchWebsiteConfiguration"),
	"GetObject":                                        private("200"),
	"GetObjectAcl":                                     private("200"),
	"GetObjectAnnotation":                              missing,
	"GetObjectAttributes":                              private("200"),
	"GetObjectLegalHold":                               private("400 InvalidRequest"),
	"GetObjectLockConfiguration":                       private("404 ObjectLockConfigurationNotFoundError"),
	"GetObjectRetention":                               private("400 InvalidRequest"),
	"GetObjectTagging":                                 private("200"),
	"GetObjectTorrent":                                 missing,
	"GetPublicAccessBlock":                             private("404 NoSuchPublicAccessBlockConfiguration"),
	"HeadBucket":                                       private("200"),
	"HeadObject":                                       private("200"),
	"ListBucketAnalyticsConfigurations":                private("200"),
	"ListBucketIntelligentTieringConfigurations":       private("200"),
	"ListBucketInventoryConfigurations":                private("200"),
	"ListBucketMetricsConfigurations":                  private("200"),
	"ListBuckets":                                      {"200", "200", inproc.Denied, "200"},
	"ListMultipartUploads":                             private("200"),
	"ListObjectAnnotations":                            missing,
	"ListObjects":                                      private("200"),
	"ListObjectsV2":                                    private("200"),
	"ListObjectVersions":                               private("200"),
	"ListParts":                                        private("200"),
	"PutBucketAbac":                                    private("200"),
	"PutBucketAccelerateConfiguration":                 private("200"),
	"PutBucketAcl":                                     private("200"),
	"PutBucketAnalyticsConfiguration":                  missing,
	"PutBucketCors":                                    private("200"),
	"PutBucketEncryption":                              private("200"),
	"PutBucketIntelligentTieringConfiguration":         missing,
	"PutBucketInventoryConfiguration":                  missing,
	"PutBucketLifecycleConfiguration":                  private("200"),
	"PutBucketLogging":                                 private("200"),
	"PutBucketMetricsConfiguration":                    missing,
	"PutBucketNotificationConfiguration":               private("200"),
	"PutBucketOwnershipControls":                       private("200"),
	"PutBucketPolicy":                                  private("204"),
	"PutBucketReplication":                             private("400 MissingRequestBodyError"),
	"PutBucketRequestPayment":                          private("200"),
	"PutBucketTagging":                                 private("204"),
	"PutBucketVersioning":                              private("400 MissingRequestBodyError"),
	"PutBucketWebsite":                                 private("200"),
	"PutObject":                                        private("200"),
	"PutObjectAcl":                                     private("200"),
	"PutObjectAnnotation":                              missing,
	"PutObjectLegalHold":                               private("400 MalformedXML"),
	"PutObjectLockConfiguration":                       private("400 MissingRequestBodyError"),
	"PutObjectRetention":                               private("400 MissingRequestBodyError"),
	"PutObjectTagging":                                 private("200"),
	"PutPublicAccessBlock":                             private("200"),
	"RenameObject":                                     private("200"),
	"RestoreObject":                                    private("403 InvalidObjectState"),
	"SelectObjectContent":                              missing,
	"UpdateBucketMetadataAnnotationTableConfiguration": missing,
	"UpdateBucketMetadataInventoryTableConfiguration":  missing,
	"UpdateBucketMetadataJournalTableConfiguration":    missing,
	"UpdateObjectEncryption":                           missing,
	"UploadPart":                                       private("200"),
	"UploadPartCopy":                                   private("200"),
	"WriteGetObjectResponse":                           missing,
	"PostObject":                                       private("204"),
}

// restPermissions has a row for each route of gateway/rest's table.
var restPermissions = map[string]answers{
	"GET /":                       open,
	"HEAD /":                      open,
	"GET /health/live":            open,
	"HEAD /health/live":           open,
	"GET /health/ready":           open,
	"HEAD /health/ready":          open,
	"GET /metrics":                open, // from this machine
	"HEAD /metrics":               open,
	"GET /admin/status":           operators("200"),
	"HEAD /admin/status":          operators("200"),
	"POST /admin/v1/{operation}":  operators("404 NotFound"),
	"GET /debug/pprof/{profile}":  operators("200"),
	"POST /debug/pprof/{profile}": operators("200"),
	"POST /admin/v1/objects/find": signed("200"),
	"POST /admin/v1/objects/zip":  signed("200"),
	"GET /range":                  signed("200"),
	"GET /watch":                  signed("200"),
	"POST /batch":                 signed("200"),
	"GET /kv/{key}":               signed("200"),
	"HEAD /kv/{key}":              signed("200"),
	"PUT /kv/{key}":               signed("200"),
	"DELETE /kv/{key}":            signed("204"),
	"GET /{key}":                  signed("200"),
	"HEAD /{key}":                 signed("200"),
	"PUT /{key}":                  signed("200"),
	"DELETE /{key}":               signed("204"),
}

// restVariants are requests that one route takes and that do different things: one after the other,
// so that the refusal of one does not hide that another is done.
var restVariants = map[string][]string{
	"GET /range":                  {"?include_values=true", "?versions=true"},
	"GET /watch":                  {"?follow=false"},
	"POST /admin/v1/objects/find": {`{"bucket":"bkt"}`},
	"POST /admin/v1/objects/zip":  {`{"bucket":"bkt","keys":["k"]}`, `{"bucket":"bkt","prefixes":[""]}`},
	"POST /batch": {
		`[{"op":"get","key":"k"}]`, `[{"op":"put","key":"k","value":"x"}]`, `[{"op":"delete","key":"k"}]`,
		`[{"op":"move","from":"k","key":"m"}]`,
	},
	"GET /{key}":    {"", "?version=null"},
	"DELETE /{key}": {"", "?version=null"},
}

// open answers all, operators root only, and signed the owner of the bucket only.
var open = answers{"200", "200", "200", "200"}

func operators(root string) answers {
	return answers{inproc.Denied, inproc.Denied, inproc.Unsigned, root}
}
func signed(owner string) answers {
	return answers{owner, inproc.Denied, inproc.Unsigned, inproc.Denied}
}

// TestPermissions asks each operation of S3 and each route of the REST API as each kind of caller.
// An operation without a row fails it: say there who may do it.
func TestPermissions(t *testing.T) {
	p := inproc.Start(t, func(c *gateway.Options) { c.Websites = []string{"web.test"} })
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	x.User = p.CreateUser(inproc.Callers[0], "may-all", inproc.Allows("*", "*"))
	var code string
	x.Session, _, code = p.STS(x.User, "GetSessionToken")
	require.Empty(t, code)
	for _, op := range s3.Operations() {
		want, known := s3Permissions[op.Name]
		require.True(t, known, "%s has no row", op.Name)
		askAll(x, op.Name, want, func(who inproc.Caller) string { return x.SendOperation(&op, who) })
		if op.Name != "PostObject" { // which has its signature in the form
			x.Presigns = true
			askAll(x, op.Name+" by URL", want, func(who inproc.Caller) string { return x.SendOperation(&op, who) })
			x.Presigns = false
		}
	}
	assert.Equal(t, inproc.Denied, x.Send(x.URL, inproc.Callers[1], "GET", "/bkt/k?retention&versionId=x", ""), "a version id that is none")
	askWebsite(x)
	x.ServeREST()
	makeForVerbs(x)
	for _, route := range rest.Routes() {
		if service, verbs := strings.CutSuffix(route.Path, "/{verb}"); verbs {
			askVerbs(x, strings.TrimPrefix(service, "/admin/v1/"))
			continue
		}
		methods := route.Methods
		if methods == nil {
			methods = []string{http.MethodPost}
		}
		for _, method := range methods {
			name := method + " " + route.Path
			want, known := restPermissions[name]
			if !known {
				t.Error(name)
			}
			for _, variant := range append(restVariants[name], "")[:max(1, len(restVariants[name]))] {
				askAll(x, name+variant, want, func(who inproc.Caller) string { return sendRoute(x, method, route.Path, variant, who) })
			}
		}
	}
}

// askWebsite asks for a private object at its bucket's website, where everybody is anonymous.
func askWebsite(x *inproc.Sender) {
	op := inproc.FindOperation("PutBucketWebsite")
	require.Equal(x.T, "200", x.SendOperation(op, inproc.Callers[0]))
	for _, method := range []string{http.MethodGet, http.MethodHead} {
		askAll(x, method+" of a website", answers{inproc.Denied, inproc.Denied, inproc.Denied, inproc.Denied}, func(who inproc.Caller) string {
			a, body := x.Do(x.URL, who, method, "/k", "", "Host", "bkt.web.test")
			_, page, _ := strings.Cut(string(body), "<li>Code: ")
			code, _, _ := strings.Cut(page, "<")
			return strings.TrimSpace(fmt.Sprint(a.StatusCode, " ", code))
		})
	}
}

// askAll asks as each caller. What is refused changes nothing.
func askAll(x *inproc.Sender, name string, want answers, send func(who inproc.Caller) string) {
	for i, expected := range []string{want.owner, want.other, want.anonymous, want.root, want.owner, want.owner} {
		who := append(inproc.Callers[:len(inproc.Callers):len(inproc.Callers)], x.User, x.Session)[i]
		if x.Presigns && who.Key == "" || who == x.Session && (strings.HasSuffix(name, " /") || name == "sts/GetSessionToken") {
			continue // there is nothing to sign; who signs for the REST API's root looks for S3; and no session gets another
		}
		got := send(who)
		if strings.HasPrefix(name, "HEAD ") { // which has no body to name the error
			expected, _, _ = strings.Cut(expected, " ")
		}
		assert.Equal(x.T, expected, got, "%s as %s", name, who.Name)
		if !consuming.MatchString(name) {
			continue
		}
		if strings.HasPrefix(got, "2") {
			x.Reset()
			continue
		}
		_, kept := x.Do(x.URL, inproc.Callers[0], "GET", "/bkt/k", "")
		require.Equal(x.T, "kept", string(kept), "%s as %s changed the object", name, who.Name)
	}
}

// consuming are names of operations and routes after which the object or the upload is another.
var consuming = regexp.MustCompile(`^(Abort|Copy|Rename|Post|(Put|Delete)Objects?\b|DeleteBucket\b|PUT|POST|DELETE)`)

// sendRoute sends the simplest request that takes the route.
func sendRoute(x *inproc.Sender, method, path, variant string, who inproc.Caller) string {
	path = strings.NewReplacer("{key}", "k", "{operation}", "none", "{profile}", "none").Replace(path)
	if path == "/batch" || strings.HasPrefix(path, "/admin/v1/objects/") {
		return x.Send(x.REST, who, method, path, variant)
	}
	return x.Send(x.REST, who, method, path+variant, "")
}
