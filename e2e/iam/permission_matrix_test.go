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
	"minikv/gateway/api/rest"
	"minikv/gateway/s3"
)

// wantResponses holds the expected response for each kind of caller: an HTTP status, followed by
// the code if it is an error. A user with all rights in the owner's account, and a session of that
// user, must get the same response as the owner.
type wantResponses struct{ owner, other, anonymous, root string }

// ownerOnly returns the responses of an S3 operation that only the bucket's owner may use. The
// store's root is denied like any other account.
func ownerOnly(owner string) wantResponses {
	return wantResponses{owner, inproc.Denied, inproc.Denied, inproc.Denied}
}

// notImplemented holds the responses of an unsupported operation: 501 for every authenticated
// caller, and 403 for an anonymous one.
var notImplemented = wantResponses{inproc.Unsupported, inproc.Unsupported, inproc.Denied, inproc.Unsupported}

// s3Permissions has a row for each operation of gateway/s3's table.
var s3Permissions = map[string]wantResponses{
	"AbortMultipartUpload":                             ownerOnly("204"),
	"CompleteMultipartUpload":                          ownerOnly("400 InvalidPart"),
	"CopyObject":                                       ownerOnly("200"),
	"CreateBucket":                                     {"200", "409 BucketAlreadyExists", inproc.Denied, "409 BucketAlreadyExists"},
	"CreateBucketMetadataConfiguration":                notImplemented,
	"CreateBucketMetadataTableConfiguration":           notImplemented,
	"CreateMultipartUpload":                            ownerOnly("200"),
	"CreateSession":                                    notImplemented,
	"DeleteBucket":                                     ownerOnly("204"),
	"DeleteBucketAnalyticsConfiguration":               ownerOnly("404 NoSuchConfiguration"),
	"DeleteBucketCors":                                 ownerOnly("204"),
	"DeleteBucketEncryption":                           ownerOnly("204"),
	"DeleteBucketIntelligentTieringConfiguration":      ownerOnly("404 NoSuchConfiguration"),
	"DeleteBucketInventoryConfiguration":               ownerOnly("404 NoSuchConfiguration"),
	"DeleteBucketLifecycle":                            ownerOnly("204"),
	"DeleteBucketMetadataConfiguration":                ownerOnly("204"),
	"DeleteBucketMetadataTableConfiguration":           ownerOnly("204"),
	"DeleteBucketMetricsConfiguration":                 ownerOnly("404 NoSuchConfiguration"),
	"DeleteBucketOwnershipControls":                    ownerOnly("204"),
	"DeleteBucketPolicy":                               ownerOnly("204"),
	"DeleteBucketReplication":                          ownerOnly("204"),
	"DeleteBucketTagging":                              ownerOnly("204"),
	"DeleteBucketWebsite":                              ownerOnly("204"),
	"DeleteObject":                                     ownerOnly("204"),
	"DeleteObjectAnnotation":                           notImplemented,
	"DeleteObjects":                                    ownerOnly("200"),
	"DeleteObjectTagging":                              ownerOnly("204"),
	"DeletePublicAccessBlock":                          ownerOnly("204"),
	"GetBucketAbac":                                    ownerOnly("200"),
	"GetBucketAccelerateConfiguration":                 ownerOnly("200"),
	"GetBucketAcl":                                     ownerOnly("200"),
	"GetBucketAnalyticsConfiguration":                  ownerOnly("404 NoSuchConfiguration"),
	"GetBucketCors":                                    ownerOnly("404 NoSuchCORSConfiguration"),
	"GetBucketDefaultStorageClass":                     ownerOnly("200"),
	"GetBucketEncryption":                              ownerOnly("404 ServerSideEncryptionConfigurationNotFoundError"),
	"GetBucketIntelligentTieringConfiguration":         ownerOnly("404 NoSuchConfiguration"),
	"GetBucketInventoryConfiguration":                  ownerOnly("404 NoSuchConfiguration"),
	"GetBucketLifecycleConfiguration":                  ownerOnly("404 NoSuchLifecycleConfiguration"),
	"GetBucketLocation":                                ownerOnly("200"),
	"GetBucketLogging":                                 ownerOnly("200"),
	"GetBucketMetadataConfiguration":                   ownerOnly("404 MetadataConfigurationNotFound"),
	"GetBucketMetadataTableConfiguration":              ownerOnly("404 MetadataConfigurationNotFound"),
	"GetBucketMetricsConfiguration":                    ownerOnly("404 NoSuchConfiguration"),
	"GetBucketNotificationConfiguration":               ownerOnly("200"),
	"GetBucketOwnershipControls":                       ownerOnly("404 OwnershipControlsNotFoundError"),
	"GetBucketPolicy":                                  ownerOnly("404 NoSuchBucketPolicy"),
	"GetBucketPolicyStatus":                            ownerOnly("404 NoSuchBucketPolicy"),
	"GetBucketReplication":                             ownerOnly("404 ReplicationConfigurationNotFoundError"),
	"GetBucketRequestPayment":                          ownerOnly("200"),
	"GetBucketTagging":                                 ownerOnly("404 NoSuchTagSet"),
	"GetBucketVersioning":                              ownerOnly("200"),
	"GetBucketWebsite":                                 ownerOnly("404 NoSuchWebsiteConfiguration"),
	"GetObject":                                        ownerOnly("200"),
	"GetObjectAcl":                                     ownerOnly("200"),
	"GetObjectAnnotation":                              ownerOnly("404 NoSuchAnnotation"),
	"GetObjectAttributes":                              ownerOnly("200"),
	"GetObjectLegalHold":                               ownerOnly("400 InvalidRequest"),
	"GetObjectLockConfiguration":                       ownerOnly("404 ObjectLockConfigurationNotFoundError"),
	"GetObjectRetention":                               ownerOnly("400 InvalidRequest"),
	"GetObjectTagging":                                 ownerOnly("200"),
	"GetObjectTorrent":                                 notImplemented,
	"GetPart":                                          notImplemented,
	"GetPublicAccessBlock":                             ownerOnly("404 NoSuchPublicAccessBlockConfiguration"),
	"HeadBucket":                                       ownerOnly("200"),
	"HeadObject":                                       ownerOnly("200"),
	"ListBucketAnalyticsConfigurations":                ownerOnly("200"),
	"ListBucketIntelligentTieringConfigurations":       ownerOnly("200"),
	"ListBucketInventoryConfigurations":                ownerOnly("200"),
	"ListBucketMetricsConfigurations":                  ownerOnly("200"),
	"ListBuckets":                                      {"200", "200", inproc.Denied, "200"},
	"ListDirectoryBuckets":                             notImplemented,
	"ListMultipartUploads":                             ownerOnly("200"),
	"ListObjectAnnotations":                            ownerOnly("200"),
	"ListObjects":                                      ownerOnly("200"),
	"ListObjectsV2":                                    ownerOnly("200"),
	"ListObjectVersions":                               ownerOnly("200"),
	"ListParts":                                        ownerOnly("200"),
	"PutBucketAbac":                                    ownerOnly("200"),
	"PutBucketAccelerateConfiguration":                 ownerOnly("200"),
	"PutBucketAcl":                                     ownerOnly("200"),
	"PutBucketAnalyticsConfiguration":                  notImplemented,
	"PutBucketCors":                                    ownerOnly("200"),
	"PutBucketDefaultStorageClass":                     ownerOnly("200"),
	"PutBucketEncryption":                              ownerOnly("200"),
	"PutBucketIntelligentTieringConfiguration":         notImplemented,
	"PutBucketInventoryConfiguration":                  notImplemented,
	"PutBucketLifecycleConfiguration":                  ownerOnly("200"),
	"PutBucketLogging":                                 ownerOnly("200"),
	"PutBucketMetricsConfiguration":                    notImplemented,
	"PutBucketNotificationConfiguration":               ownerOnly("200"),
	"PutBucketOwnershipControls":                       ownerOnly("200"),
	"PutBucketPolicy":                                  ownerOnly("204"),
	"PutBucketReplication":                             ownerOnly("400 MissingRequestBodyError"),
	"PutBucketRequestPayment":                          ownerOnly("200"),
	"PutBucketTagging":                                 ownerOnly("204"),
	"PutBucketVersioning":                              ownerOnly("400 MissingRequestBodyError"),
	"PutBucketWebsite":                                 ownerOnly("200"),
	"PutObject":                                        ownerOnly("200"),
	"PutObjectAcl":                                     ownerOnly("200"),
	"PutObjectAnnotation":                              notImplemented,
	"PutObjectLegalHold":                               ownerOnly("400 MalformedXML"),
	"PutObjectLockConfiguration":                       ownerOnly("400 MissingRequestBodyError"),
	"PutObjectRetention":                               ownerOnly("400 MissingRequestBodyError"),
	"PutObjectTagging":                                 ownerOnly("200"),
	"PutPublicAccessBlock":                             ownerOnly("200"),
	"RenameObject":                                     ownerOnly("200"),
	"RestoreObject":                                    ownerOnly("403 InvalidObjectState"),
	"SelectObjectContent":                              notImplemented,
	"UpdateBucketMetadataAnnotationTableConfiguration": notImplemented,
	"UpdateBucketMetadataInventoryTableConfiguration":  notImplemented,
	"UpdateBucketMetadataJournalTableConfiguration":    notImplemented,
	"UpdateObjectEncryption":                           notImplemented,
	"UploadPart":                                       ownerOnly("200"),
	"UploadPartCopy":                                   ownerOnly("200"),
	"WriteGetObjectResponse":                           notImplemented,
	"PostObject":                                       ownerOnly("204"),
}

// restPermissions has a row for each route of gateway/api/rest's table.
var restPermissions = map[string]wantResponses{
	"GET /":                       openToAll,
	"HEAD /":                      openToAll,
	"GET /health/live":            openToAll,
	"HEAD /health/live":           openToAll,
	"GET /health/ready":           openToAll,
	"HEAD /health/ready":          openToAll,
	"GET /metrics":                openToAll, // only from loopback
	"HEAD /metrics":               openToAll,
	"GET /admin/status":           rootOnly("200"),
	"HEAD /admin/status":          rootOnly("200"),
	"POST /admin/v1/{operation}":  rootOnly("404 NotFound"),
	"GET /debug/pprof/{profile}":  rootOnly("200"),
	"POST /debug/pprof/{profile}": rootOnly("200"),
	"POST /admin/v1/objects/find": restOwnerOnly("200"),
	"POST /admin/v1/objects/zip":  restOwnerOnly("200"),
	"GET /range":                  restOwnerOnly("200"),
	"GET /watch":                  restOwnerOnly("200"),
	"POST /batch":                 restOwnerOnly("200"),
	"GET /kv/{key}":               restOwnerOnly("200"),
	"HEAD /kv/{key}":              restOwnerOnly("200"),
	"PUT /kv/{key}":               restOwnerOnly("200"),
	"DELETE /kv/{key}":            restOwnerOnly("204"),
	"GET /{key}":                  restOwnerOnly("200"),
	"HEAD /{key}":                 restOwnerOnly("200"),
	"PUT /{key}":                  restOwnerOnly("200"),
	"DELETE /{key}":               restOwnerOnly("204"),
}

// restVariants lists the different queries or bodies that one REST route accepts. Each is sent in
// its own request, so that the refusal of one cannot hide that another is allowed.
var restVariants = map[string][]string{
	"GET /range":                  {"?include_values=true", "?versions=true", "?bucket=bkt"},
	"GET /watch":                  {"?follow=false"},
	"POST /admin/v1/objects/find": {`{"bucket":"bkt"}`},
	"POST /admin/v1/objects/zip":  {`{"bucket":"bkt","keys":["k"]}`, `{"bucket":"bkt","prefixes":[""]}`},
	"POST /batch": {
		`[{"op":"get","key":"k"}]`, `[{"op":"put","key":"k","value":"x"}]`, `[{"op":"delete","key":"k"}]`,
		`[{"op":"move","from":"k","key":"m"}]`, `[{"op":"put","key":"k","value":"x","ttl":"1h"}]`,
	},
	"GET /{key}":    {"", "?version=null", "?bucket=bkt"},
	"PUT /{key}":    {"", "?bucket=bkt&ttl=1h"},
	"DELETE /{key}": {"", "?version=null", "?bucket=bkt"},
}

// openToAll holds the responses of a REST route that needs no credentials.
var openToAll = wantResponses{"200", "200", "200", "200"}

// rootOnly returns the responses of a REST route that only the store's root may use.
func rootOnly(root string) wantResponses {
	return wantResponses{inproc.Denied, inproc.Denied, inproc.Unsigned, root}
}

// restOwnerOnly returns the responses of a REST route that only the bucket's owner may use.
func restOwnerOnly(owner string) wantResponses {
	return wantResponses{owner, inproc.Denied, inproc.Unsigned, inproc.Denied}
}

// TestPermissions sends each S3 operation and each REST route as each kind of caller. It fails for
// an operation without a row in s3Permissions or restPermissions, so add a row that specifies which
// callers may use it.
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
		checkAllCallers(x, op.Name, want, func(who inproc.Caller) string { return x.SendOperation(&op, who) })
		if op.Name != "PostObject" { // A form upload cannot be presigned: its signature is in the form.
			x.Presigns = true
			checkAllCallers(x, op.Name+" by URL", want, func(who inproc.Caller) string { return x.SendOperation(&op, who) })
			x.Presigns = false
		}
	}
	assert.Equal(t, inproc.Denied, x.Send(x.URL, inproc.Callers[1], "GET", "/bkt/k?retention&versionId=x", ""), "a version id that is none")
	checkWebsite(x)
	x.ServeREST()
	createActionEntities(x)
	for _, route := range rest.Routes() {
		if service, verbs := strings.CutSuffix(route.Path, "/{verb}"); verbs {
			checkActions(x, strings.TrimPrefix(service, "/admin/v1/"))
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
				checkAllCallers(x, name+variant, want, func(who inproc.Caller) string { return sendRoute(x, method, route.Path, variant, who) })
			}
		}
	}
}

// checkWebsite requests a private object from its bucket's website endpoint, which treats every
// caller as anonymous.
func checkWebsite(x *inproc.Sender) {
	op := inproc.FindOperation("PutBucketWebsite")
	require.Equal(x.T, "200", x.SendOperation(op, inproc.Callers[0]))
	for _, method := range []string{http.MethodGet, http.MethodHead} {
		checkAllCallers(x, method+" of a website", wantResponses{inproc.Denied, inproc.Denied, inproc.Denied, inproc.Denied}, func(who inproc.Caller) string {
			a, body := x.Do(x.URL, who, method, "/k", "", "Host", "bkt.web.test")
			_, page, _ := strings.Cut(string(body), "<li>Code: ")
			code, _, _ := strings.Cut(page, "<")
			return strings.TrimSpace(fmt.Sprint(a.StatusCode, " ", code))
		})
	}
}

// checkAllCallers sends a request as each kind of caller and compares the responses with want. It
// also checks that a refused request leaves the object unchanged.
func checkAllCallers(x *inproc.Sender, name string, want wantResponses, send func(who inproc.Caller) string) {
	for i, expected := range []string{want.owner, want.other, want.anonymous, want.root, want.owner, want.owner} {
		who := append(inproc.Callers[:len(inproc.Callers):len(inproc.Callers)], x.User, x.Session)[i]
		if x.Presigns && who.Key == "" || who == x.Session && (strings.HasSuffix(name, " /") || name == "sts/GetSessionToken") {
			// Skip the combinations that do not apply. An anonymous caller cannot presign, a SigV4 request
			// for "/" on the REST port is taken for a misdirected S3 request, and a session cannot get
			// another session token.
			continue
		}
		got := send(who)
		if strings.HasPrefix(name, "HEAD ") { // A HEAD response has no body with an error code.
			expected, _, _ = strings.Cut(expected, " ")
		}
		assert.Equal(x.T, expected, got, "%s as %s", name, who.Name)
		if !destructiveNames.MatchString(name) {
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

// destructiveNames matches the operations and routes that can change the test's object, upload or
// bucket, so that the fixture must be reset.
var destructiveNames = regexp.MustCompile(`^(Abort|Copy|Rename|Post|(Put|Delete)Objects?\b|DeleteBucket\b|PUT|POST|DELETE)`)

// sendRoute sends the simplest request that matches a REST route.
func sendRoute(x *inproc.Sender, method, path, variant string, who inproc.Caller) string {
	path = strings.NewReplacer("{key}", "k", "{operation}", "none", "{profile}", "none").Replace(path)
	if path == "/batch" || strings.HasPrefix(path, "/admin/v1/objects/") {
		return x.Send(x.REST, who, method, path, variant)
	}
	return x.Send(x.REST, who, method, path+variant, "")
}
