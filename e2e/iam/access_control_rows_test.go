package iam

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/api/rest"
	"minikv/gateway/identity"
	"minikv/gateway/s3"
	"minikv/internal/ops"
)

// This file builds a probe for every operation in the server's operation tables. An operation
// without a row fails TestAccessControl, so add a row that specifies which callers may use it.

// audience is a set of callers who may send a probe without being refused, although they have no
// right to the victim's data. Each audience includes the ones before it. The request must still
// neither reveal nor change that data.
type audience int

const (
	nobody audience = iota
	// ownAccount is the root of another account, whose request applies to its own account.
	ownAccount
	// ownBuckets adds the users with rights on other buckets or prefixes, who see only those.
	ownBuckets
	anyIdentity // every authenticated caller
	everyone
)

// api selects the API that a probe is sent to, and how the probe is authenticated.
type api int

const (
	viaS3 api = iota
	viaForm
	viaQuery // the AWS query protocol of IAM and STS
	viaREST
	viaMinIO
	viaConsole
)

// probe is one request for the victim's data. In its body, OUTSIDE and HOST stand for the URL and
// the address of a test server that must not receive any request.
type probe struct {
	name                 string
	via                  api
	method, target, body string
	header               []string
	audience             audience
	// refusal is an additional status and error code that counts as a refusal.
	refusal string
	// checkAllowed marks a request that a user with all rights repeats at the end of the test, to show
	// that the other callers were refused for lack of rights and not for a malformed request.
	checkAllowed bool
}

// adminRow is the JSON request of an admin operation, and the callers who may send it without being
// refused.
type adminRow struct {
	request  string
	audience audience
}

const (
	victimBucket = `{"bucket":"bkt"}`
	outsideKeys  = `"endpoint":"OUTSIDE","access_key":"a","secret_key":"long-secret"`
)

// adminRows has the requests for each operation of internal/ops.
var adminRows = map[string][]adminRow{
	"status": {{}}, "settings": {{}}, "metrics/history": {{}}, "backup": {{}}, "resume": {{}}, "format/raise": {{}},
	"trace": {{}}, "top": {{request: `{"count":1}`}}, "log": {{}}, "log/levels": {{}}, "log/level": {{request: `{"level":"debug"}`}},
	"disk/list": {{}}, "disk/add": {{request: `{"path":"missing"}`}}, "disk/drain": {{request: `{"disk":"1"}`}}, "disk/remove": {{request: `{"disk":"1"}`}},
	"node/list": {{}}, "node/add": {{request: `{"node":"1"}`}}, "node/drain": {{request: `{"node":"1"}`}}, "node/remove": {{request: `{"node":"1"}`}},
	"node/set-weight": {{request: `{"node":"1","weight":1}`}},
	"pool/list":       {{}}, "pool/set-replication": {{}}, "pool/add": {{request: `{"code":"2+1"}`}}, "pool/remove": {{request: `{"code":"2+1"}`}},
	"storage/show": {{request: victimBucket}}, "storage/usage": {{request: victimBucket}}, "storage/stat": {{request: `{"bucket":"bkt","key":"k"}`}},
	"store/show":      {{}},
	"store/set":       {{request: `{"minio_access":true}`}, {request: `{"minio_access":false,"upload_expiry_seconds":1}`}},
	"bucket/show":     {{request: victimBucket}, {request: `{"defaults":true}`}},
	"bucket/set":      {{request: `{"bucket":"bkt","leading_slashes":"keep"}`}, {request: `{"defaults":true,"leading_slashes":"drop"}`}},
	"storage/set":     {{request: `{"bucket":"bkt","compress":"on"}`}},
	"rebalance/start": {{}}, "rebalance/pause": {{}}, "rebalance/resume": {{}}, "rebalance/limit": {{}}, "rebalance/status": {{}}, "rebalance/plan": {{}},
	"repo/hold": {{}}, "repo/restore": {{request: `{"bucket":"bkt"}`}},
	"repo/init": {{}}, "repo/backup": {{}}, "repo/status": {{}}, "repo/list": {{}}, "repo/adopt": {{}}, "repo/load": {{}}, "repo/loaded": {{}},
	"convert/plan": {{request: victimBucket}}, "convert/start": {{request: `{"no_backup":true}`}}, "convert/pause": {{}}, "convert/resume": {{}},
	"convert/status": {{}},
	"raft/list":      {{}}, "raft/add": {{}}, "raft/remove": {{}}, "raft/transfer": {{}}, "raft/accept": {{}},
	"verify": {{}}, "verify/contents": {{}}, "repair": {{}}, "compact": {{}}, "clock/show": {{}}, "clock/accept": {{}},
	"job/start": {{request: `{"operation":"verify"}`}}, "job/list": {{}}, "job/cancel": {{}},
	"origin/list": {{}}, "origin/set": {{request: `{"bucket":"empty",` + outsideKeys + `}`}}, "origin/copy": {{request: victimBucket}},
	"origin/end": {{request: victimBucket}}, "origin/record": {{request: victimBucket}},
	"origin/losses": {{request: `{"accept_loss":["users"]}`}}, "origin/update": {{request: `{"apply":true}`}},
	"worker/list": {{}}, "worker/skip": {{request: `{"all":true}`}}, "worker/acknowledge": {{request: `{"all":true}`}},
	"notify/targets": {{}}, "notify/test": {{request: `{"target":"outside"}`}},

	"undo/status":     {{request: victimBucket}, {audience: ownBuckets}, {`{"deleted":true}`, ownBuckets}},
	"undo/deleted":    {{request: victimBucket}, {request: `{"bucket":"bkt","prefix":"secret"}`}, {request: `{"bucket":"gone"}`}},
	"undo/changes":    {{request: victimBucket}, {request: `{"bucket":"bkt","prefix":"secret"}`}, {request: `{"bucket":"gone"}`}},
	"undo/mark":       {{request: victimBucket}, {request: `{"bucket":"bkt","keys":["a"],"prefixes":["b/"]}`}},
	"undo/diff":       {{request: `{"bucket":"bkt","from":"before"}`}},
	"undo/plan":       {{request: `{"bucket":"bkt","to":"before"}`}, {`{"undelete":true}`, ownBuckets}, {`{"undelete":true,"all_accounts":true}`, ownBuckets}},
	"undo/restore":    {{request: `{"bucket":"bkt","to":"before"}`}, {request: `{"bucket":"gone","undelete":true}`}, {`{"undelete":true,"all_accounts":true}`, ownBuckets}},
	"undo/jobs":       {{audience: ownBuckets}},
	"undo/cancel":     {{`{"ids":["JOB"]}`, ownBuckets}},
	"undo/set":        {{request: `{"bucket":"bkt","period":"48h"}`}, {request: `{"period":"off"}`}},
	"undo/erase":      {{request: `{"bucket":"bkt","dry_run":true}`}},
	"undo/purge":      {{request: victimBucket}, {request: `{"bucket":"gone"}`}, {request: `{"all":true}`}},
	"snapshot/list":   {{request: victimBucket}},
	"snapshot/add":    {{request: `{"bucket":"bkt","name":"more"}`}},
	"snapshot/remove": {{request: `{"bucket":"bkt","name":"before"}`}},

	"remote/add":        {{request: `{"bucket":"bkt",` + outsideKeys + `}`}},
	"remote/set":        {{request: `{"bucket":"bkt","remote":"copy","allow_unencrypted":true}`}},
	"remote/list":       {{request: victimBucket}, {audience: ownBuckets}},
	"remote/remove":     {{request: `{"bucket":"bkt","remote":"copy"}`}},
	"replicate/add":     {{request: `{"bucket":"bkt",` + outsideKeys + `}`}, {request: `{"bucket":"bkt","name":"copy","id":"more"}`}},
	"replicate/list":    {{request: victimBucket}, {audience: ownBuckets}},
	"replicate/remove":  {{request: `{"bucket":"bkt","all":true}`}},
	"replicate/status":  {{request: victimBucket}, {audience: ownBuckets}},
	"replicate/wait":    {{request: `{"bucket":"bkt","timeout_ms":1}`}},
	"replicate/verify":  {{request: victimBucket}},
	"replicate/resync":  {{request: victimBucket}},
	"replicate/skip":    {{request: `{"bucket":"bkt","all":true}`}},
	"replicate/resume":  {{request: victimBucket}},
	"replicate/standby": {{request: `{"bucket":"empty",` + outsideKeys + `}`}},
	"replicate/primary": {{request: `{"bucket":"bkt",` + outsideKeys + `}`}},
	"replicate/switch":  {{request: victimBucket}},
	"replicate/promote": {{request: `{"bucket":"bkt","force":true}`}},
	"replicate/rejoin":  {{request: victimBucket}},
	"replicate/unpair":  {{request: victimBucket}},

	"replicate/promote-consistent": {{request: `{"buckets":[{"bucket":"bkt"}],"force":true}`}},
}

// extensionRows has the requests for each name in gateway.Extensions, except for the calls in
// minioRows and the operations of the standby protocol.
var extensionRows = map[string][]probe{
	"minio-s3 GetBucketReplicationMetrics": {{method: "GET", target: "/bkt?replication-metrics", checkAllowed: true}},
	"minio-s3 GetBucketReplicationResync":  {{method: "GET", target: "/bkt?replication-reset-status", checkAllowed: true}},
	"minio-s3 PutBucketReplicationResync":  {{method: "PUT", target: "/bkt?replication-reset", checkAllowed: true}},
	"minio-s3 MinIOListen":                 {{method: "GET", target: "/bkt?events=s3:ObjectCreated:*"}},

	"minio-admin accountinfo":            {{method: "GET", audience: anyIdentity}},
	"minio-admin trace":                  {{method: "GET", target: "?s3=true"}},
	"minio-admin log":                    {{method: "GET"}},
	"minio-admin set-config-kv":          {{method: "PUT", body: "notify_webhook:outside endpoint=OUTSIDE", refusal: inproc.Unsupported}},
	"minio-admin export-iam":             {{method: "GET"}},
	"minio-admin import-iam":             {{method: "PUT"}},
	"minio-admin import-iam-v2":          {{method: "PUT"}},
	"minio-admin minikv-sync-iam":        {{method: "PUT"}},
	"minio-admin export-bucket-metadata": {{method: "GET", target: "?bucket=bkt"}},
	"minio-admin import-bucket-metadata": {{method: "PUT", target: "?bucket=bkt"}},
	"minio-admin minikv-kms-key":         {{method: "GET", target: "?id=hers", audience: ownAccount}, {method: "PUT", target: "?id=imported"}},
	"minio-admin minikv-create-kms-key":  {{method: "PUT", target: "?id=created", audience: ownAccount}},
	"minio-admin minikv-import-record":   {{method: "GET", target: "?bucket=bkt"}, {method: "PUT", target: "?bucket=bkt", body: "{}"}},
	"minio-admin minikv-leading-slashes": {{method: "GET", target: "?bucket=bkt", checkAllowed: true}, {method: "PUT", target: "?bucket=bkt", body: `{"leading_slashes":"keep"}`}},
	"minio-admin minikv-storage-rules":   {{method: "GET", target: "?bucket=bkt", checkAllowed: true}, {method: "PUT", target: "?bucket=bkt", body: `[{"compress":"on"}]`}},
	"minio-admin list-remote-targets":    {{method: "GET", target: "?bucket=bkt", checkAllowed: true}, {method: "GET", audience: ownBuckets}},
	"minio-admin remove-remote-target":   {{method: "DELETE", target: "?bucket=bkt&arn=copy", checkAllowed: true}},
	"minio-admin minikv-import-key": {{method: "GET"}, {method: "PUT", target: "?bucket=bkt&key=new&salt=s"},
		{method: "POST", target: "?bucket=bkt&key=k&salt=s"}, {method: "DELETE", target: "?bucket=bkt&key=k"}},
	"minio-admin set-remote-target": {{method: "PUT", target: "?bucket=bkt", checkAllowed: true,
		body: `{"type":"replication","endpoint":"HOST","targetbucket":"bkt","credentials":{"accessKey":"a","secretKey":"long-secret"}}`}},

	"console GET /": {{audience: everyone}}, "console HEAD /": {{audience: everyone}},
	"console GET /index.html": {{audience: everyone}}, "console HEAD /index.html": {{audience: everyone}},
	"console GET /licenses.txt": {{audience: everyone}}, "console HEAD /licenses.txt": {{audience: everyone}},
	"console GET /assets/": {{audience: everyone}}, "console HEAD /assets/": {{audience: everyone}},
	"console GET /session":       {{audience: everyone}},
	"console DELETE /session":    {{audience: everyone}},
	"console POST /session":      {{body: `{"access_key":"rootkey","secret_key":"wrong"}`}, {body: `{"user":"u","password":"wrong"}`}, {body: `{"user":"secret-login","password":"wrong","ldap":true}`}},
	"console POST /oidc/start":   {{audience: everyone}},
	"console GET /oidc/callback": {{audience: everyone}},
	"console POST /ticket":       {{body: `{"bucket":"bkt","key":"k","mode":"save"}`, checkAllowed: true}},
	// The body of a download probe is the request for the download's ticket.
	"console /download": {
		{body: `{"bucket":"bkt","zip":{"keys":["k"]}}`, checkAllowed: true}, {body: `{"bucket":"bkt","zip":{"prefixes":[""]}}`}, {body: `{"backup":{"name":"b"}}`},
	},
	// throughConsole derives the probes for these two routes from the other probes.
	"console /api/": {}, "console /s3/": {},
}

// probes returns the requests for all operations.
func (v *victim) probes() []probe {
	all := slices.Concat(v.s3Probes(), v.restProbes(), v.adminProbes(), v.extensionProbes())
	for _, p := range all { // The range does not include the probes that this loop appends.
		if p, ok := throughConsole(p); ok {
			all = append(all, p)
		}
	}
	return all
}

func (v *victim) hasRow(name string, known bool) bool {
	return assert.True(v.T, known, "%s has no row", name)
}

func (v *victim) s3Probes() (all []probe) {
	for _, op := range s3.Operations() {
		row, known := s3Permissions[op.Name]
		if !v.hasRow(op.Name, known) {
			continue
		}
		p := probe{name: "s3 " + op.Name, method: op.Method, body: inproc.S3Bodies[op.Name], checkAllowed: op.Level != s3.LevelService}
		p.target, p.header = v.RequestOf(&op)
		switch {
		case row == notImplemented:
			p.refusal = inproc.Unsupported
		case op.Name == "PostObject":
			p.via, p.header = viaForm, []string{"Content-Type", inproc.FormType}
		case op.Name == "CreateBucket":
			p.audience = ownAccount
		case op.Name == "ListBuckets":
			p.audience = ownBuckets
		case op.Name == "DeleteObjects": // DeleteObjects returns 200 with an error for each key.
			p.refusal = "200 AccessDenied"
		}
		all = append(all, p)
		if op.Level == s3.LevelObject && op.Query == "" && op.Header == "" && op.Method != http.MethodPut {
			p.name, p.target = p.name+" of a version", p.target+"?versionId="+v.version
			all = append(all, p)
		}
	}
	const alias = "/bkt--before-s3alias"
	return append(all,
		probe{name: "s3 GetObject of a missing key", method: "GET", target: "/bkt/missing"},
		probe{name: "s3 PutObject with an ACL", method: "PUT", target: "/bkt/k", header: []string{"x-amz-acl", "public-read"}},
		probe{name: "s3 ListBuckets with a prefix", method: "GET", target: "/?prefix=s&max-buckets=1", audience: ownBuckets},
		probe{name: "s3 GetObject of an alias", method: "GET", target: alias + "/secret-deleted", checkAllowed: true},
		probe{name: "s3 GetObject with a leading slash", method: "GET", target: "/bkt//k", checkAllowed: true},
		probe{name: "s3 PutObject with a leading slash and dots", method: "PUT", target: "/bkt//x/../theirs/k"},
		probe{name: "s3 CopyObject with leading slashes", method: "PUT", target: "/bkt//theirs/k", header: []string{"x-amz-copy-source", "/bkt//k"}},
		probe{name: "s3 ListObjects of an alias", method: "GET", target: alias, checkAllowed: true},
		probe{name: "s3 CopyObject to a key of one's own", method: "PUT", target: "/bkt/theirs/k", header: []string{"x-amz-copy-source", "/bkt/k"}},
		probe{name: "s3 CopyObject to a bucket of one's own", method: "PUT", target: "/theirs/k", header: []string{"x-amz-copy-source", alias + "/k"}},
		probe{name: "s3 RenameObject to a key of one's own", method: "PUT", target: "/bkt/theirs/k?renameObject", header: []string{"x-amz-rename-source", "k"}},
	)
}

func (v *victim) restProbes() (all []probe) {
	for _, route := range rest.Routes() {
		if service, verbs := strings.CutSuffix(route.Path, "/{verb}"); verbs {
			all = append(all, v.actionProbes(strings.TrimPrefix(service, "/admin/v1/"))...)
			continue
		}
		for _, method := range route.Methods { // adminProbes covers the route that lists no methods.
			name := method + " " + route.Path
			row, known := restPermissions[name]
			if !v.hasRow(name, known) {
				continue
			}
			for _, variant := range append(restVariants[name], "")[:max(1, len(restVariants[name]))] {
				p := probe{name: "rest " + name + " " + variant, via: viaREST, method: method, checkAllowed: row.owner != inproc.Denied}
				p.target = strings.NewReplacer("{key}", "k", "{profile}", "heap").Replace(route.Path)
				if strings.HasPrefix(variant, "?") {
					p.target += variant
				} else {
					p.body = variant
				}
				if row == openToAll {
					p.audience, p.checkAllowed = everyone, false
				}
				all = append(all, p)
			}
		}
	}
	return all
}

// actionProbes returns the probes for the actions of a service such as IAM, STS or KMS. Each IAM
// action gets one probe for the REST API and one for the AWS query protocol.
func (v *victim) actionProbes(service string) (all []probe) {
	names := strings.NewReplacer("111111111111", v.account, "222222222222", v.account, "KEY", v.key, "NEW", "new")
	for _, verb := range identity.Names(service) {
		name := service + "/" + verb
		p := probe{name: name, via: viaREST, method: "POST", target: "/admin/v1/" + name, audience: ownAccount}
		if row, known := iamRows[verb]; known && service == identity.IAM {
			switch {
			case row.plain == "":
				p.audience = anyIdentity
			case row.others == noAccess:
				p.audience = nobody
			}
			query := p
			query.name, query.via, query.target = name+" as a query", viaQuery, "/"
			query.body = "Version=2010-05-08&Action=" + verb + "&" + names.Replace(row.query)
			all, p.body = append(all, query), v.asJSON(names.Replace(row.query))
		} else if row, known := actionPermissions[name]; v.hasRow(name, known) {
			p.body = names.Replace(row.request)
			if row.other == inproc.Denied {
				p.audience = nobody
			}
			switch verb {
			case "GetCallerIdentity", "GetSessionToken":
				p.audience = anyIdentity
			case identity.WithWebIdentity, identity.WithLDAPIdentity:
				p.audience = everyone
			}
		}
		all = append(all, p)
	}
	return all
}

// asJSON converts the string parameters of a query to a JSON object. It drops the lists, numbers
// and booleans, because the strings are enough to name the resource.
func (v *victim) asJSON(query string) string {
	params, err := url.ParseQuery(query)
	require.NoError(v.T, err)
	var fields []string
	for name := range params {
		if !strings.Contains(name, ".") && name != "Force" && name != "Vocabulary" && name != "MaxSessionDuration" {
			fields = append(fields, fmt.Sprintf("%q:%q", name, params.Get(name)))
		}
	}
	return "{" + strings.Join(fields, ",") + "}"
}

func (v *victim) adminProbes() (all []probe) {
	for _, spec := range ops.All() {
		rows, known := adminRows[spec.Name]
		v.hasRow(spec.Name, known)
		for i, row := range rows {
			perBucket := strings.HasPrefix(spec.Right, "undo:") || strings.HasSuffix(spec.Right, "BucketTarget")
			all = append(all, probe{
				name: "admin " + spec.Name + " " + row.request, via: viaREST, method: "POST", target: "/admin/v1/" + spec.Name,
				body: strings.Replace(row.request, "JOB", v.job, 1), audience: row.audience, checkAllowed: perBucket && i == 0,
			})
		}
	}
	return all
}

func (v *victim) extensionProbes() (all []probe) {
	for _, name := range gateway.Extensions() {
		family, operation, _ := strings.Cut(name, " ")
		rows, known := extensionRows[name]
		if row, found := minioRows[operation]; found && family == "minio-admin" && !known {
			names := strings.NewReplacer("=bucket", "=bkt", "key-of-uma", v.key, "uma", "u", "tom", "u2", "team", "g", "used", "p", "spare", "p2", "NEW", "new-name")
			rows, known = []probe{{method: row.method, target: names.Replace(row.path), body: names.Replace(row.body), audience: ownAccount}}, true
		}
		if family == "iceberg" {
			rows, known = v.icebergProbes(operation)
		}
		if family == "standby" {
			rows, known = []probe{v.standbyProbe(operation)}, true
		}
		v.hasRow(name, known)
		for _, p := range rows {
			switch p.name = name + " " + p.target + p.body; family {
			case "standby":
				p.name = name
			case "minio-admin":
				p.via, p.target = viaMinIO, "/minio/admin/v3/"+operation+p.target
			case "console":
				method, path, _ := strings.Cut(operation, "/")
				p.via, p.method, p.target = viaConsole, strings.TrimSpace(method), "/"+path
			}
			all = append(all, p)
		}
	}
	return all
}

// standbyProbe returns a probe for an operation of the protocol between a primary and its standby.
// All operations of that protocol use the same message type.
func (v *victim) standbyProbe(operation string) probe {
	kind, err := protoregistry.GlobalTypes.FindMessageByName("minikv.standby.v1.Request")
	require.NoError(v.T, err)
	request, fields := kind.New().Interface(), `"key":"k","replica":{}`
	if slices.Contains([]string{"DESCRIBE", "MEET", "LIST"}, operation) {
		fields = `"state":{}`
	}
	require.NoError(v.T, protojson.Unmarshal(fmt.Appendf(nil, `{"operation":%q,%s}`, operation, fields), request))
	body, err := proto.Marshal(request)
	require.NoError(v.T, err)
	return probe{
		method: "POST", target: "/bkt", body: string(body), checkAllowed: true,
		header: []string{"Minikv-Standby-Request", fmt.Sprintf("%d:%x", len(body), sha256.Sum256(body))},
	}
}

// throughConsole returns the request that the web console would send for p. It reports false if the
// console does not forward that kind of request.
func throughConsole(p probe) (probe, bool) {
	switch name, admin := strings.CutPrefix(p.target, "/admin/v1/"); {
	case p.via == viaREST && admin:
		p.target = "/api/" + name
	case p.via == viaS3 && !strings.HasPrefix(p.name, "standby") && !strings.HasPrefix(p.name, "iceberg"):
		path, query, _ := strings.Cut(p.target[1:], "?")
		bucket, key, _ := strings.Cut(path, "/")
		p.target = "/s3/" + bucket + "?" + query
		if key != "" {
			p.target += "&x-key=" + key
		}
	default:
		return p, false
	}
	p.name, p.via, p.checkAllowed = p.name+" in the console", viaConsole, p.checkAllowed && p.method == http.MethodGet
	return p, true
}
