package minioapi

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"minikv/gateway/api/configcheck"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/notify"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// bucketFile describes one file of a bucket's configuration in the archive of `mc admin cluster
// bucket export`. The archive has a directory for each bucket.
type bucketFile struct {
	name, status string // status is the file's key in the response to an import.
	document     string // the document type, or empty if the setting is not a document
	// set imports the file. If it is nil, the file is stored as a document.
	set func(c *call, bucket object.Bucket, text []byte) error
	// get exports the file. If it is nil, the stored document is exported.
	get func(c *call, row *metapb.BucketRow) ([]byte, error)
}

// bucketFileMax limits the size of a file in the archive before it is parsed. The metadata cannot
// store a larger document.
const bucketFileMax = 2 << 20

// bucketFiles lists the configuration files in the order in which they are imported. Object lock
// comes first. It requires versioning, so a missing bucket whose archive has that file is created
// with object lock enabled.
var bucketFiles = []bucketFile{
	{name: "object-lock.xml", status: "olock", set: (*call).setLockFile, get: (*call).lockFile},
	{name: "versioning.xml", status: "versioning", set: (*call).setVersioningFile, get: (*call).versioningFile},
	// The public access block must be set before the policy that it restricts.
	{name: "public-access-block.xml", status: "publicAccessBlock", document: "publicAccessBlock"},
	{name: "policy.json", status: "policy", document: "policy"},
	{name: "tagging.xml", status: "tagging", document: "tagging"},
	{name: "bucket-encryption.xml", status: "sse", document: bucketconfig.EncryptionName},
	{name: "lifecycle.xml", status: "lifecycle", document: "lifecycle"},
	{name: "cors.xml", status: "cors", document: "cors"},
	{name: "quota.json", status: "quota", set: (*call).setQuotaFile, get: (*call).quotaFile},
	{name: "notification.xml", status: "notification", document: bucketconfig.NotificationName},
	{name: "replication.xml", status: "replication", document: "replication", set: (*call).setReplicationFile},
}

// expiryTime matches an element that MinIO adds to lifecycle configurations, which is removed
// before parsing.
var expiryTime = regexp.MustCompile(`<ExpiryUpdatedAt>[^<]*</ExpiryUpdatedAt>`)

// ask returns the authorization request for an action of the caller on a bucket.
func (c *call) ask(action iam.Action, bucket object.Bucket) objects.Ask {
	ask := objects.Ask{Who: c.Account, Action: action, Bucket: bucket, Facts: c.conditionKey, Accounts: c.Port.Directory}
	if c.Port.Audits() {
		ask.Heard = c.Trail.Object
	}
	return ask
}

// bucketsPage is how many buckets are read at a time.
const bucketsPage = 1000

func (c *call) exportBuckets(query url.Values, _ []byte) error {
	var rows []*metapb.BucketRow
	if name := query.Get("bucket"); name != "" {
		row, err := c.Port.Objects.Bucket(c.HTTP.Context(), c.ask("s3:GetBucketVersioning", object.Bucket(name)))
		if err != nil {
			return err
		}
		rows = append(rows, row)
	} else {
		for q := (&metapb.ListBucketsQuery{Limit: bucketsPage}); ; {
			page, err := c.Port.Objects.ListBucketsFor(c.HTTP.Context(), c.ask(iam.ListAllMyBuckets, ""), q)
			if err != nil {
				return err
			}
			rows = append(rows, page.Buckets...)
			if !page.Truncated {
				break
			}
			q.After = page.Buckets[len(page.Buckets)-1].Name
		}
	}
	files := map[string][]byte{}
	var names []string
	for _, row := range rows {
		set, err := c.Port.Objects.Documents(c.HTTP.Context(), c.ask(iam.GetBucketPolicy, object.Bucket(row.Name)))
		if errs.Is(err, errs.NoSuchBucket) {
			continue // The bucket was deleted after it was listed.
		}
		if err != nil {
			return err
		}
		for _, f := range bucketFiles {
			var text []byte
			if f.get != nil {
				text, err = f.get(c, row)
			} else if d := set[f.document]; d != nil {
				text = d.AppendXML(nil)
			}
			if err != nil {
				return err
			}
			name := row.Name + "/" + f.name
			if text != nil {
				names, files[name] = append(names, name), text
			}
		}
	}
	text, err := minioadmin.WriteArchive(names, func(name string) []byte { return files[name] })
	if err != nil {
		return err
	}
	c.SendAs(zipType, http.StatusOK, text)
	return nil
}

type (
	// importedBuckets is MinIO's response to an import of bucket configuration.
	importedBuckets struct {
		Buckets map[string]map[string]any `json:"buckets"`
	}
	importedFile struct {
		IsSet bool   `json:"isSet"`
		Err   string `json:"error,omitempty"`
	}
)

// importBuckets creates the archive's buckets if they are missing, and applies their configuration
// files. The response has a status for each file.
func (c *call) importBuckets(query url.Values, body []byte) error {
	files, err := minioadmin.ReadArchive(body)
	if err != nil {
		return s3.NewError(s3.CodeInvalidRequest, "Cannot read the body: "+err.Error()+".")
	}
	byBucket := map[string]map[string][]byte{}
	for name, text := range files {
		bucket, file, ok := strings.Cut(name, "/")
		if !ok || !slices.ContainsFunc(bucketFiles, func(f bucketFile) bool { return f.name == file }) {
			continue
		}
		if byBucket[bucket] == nil {
			byBucket[bucket] = map[string][]byte{}
		}
		byBucket[bucket][file] = text
	}
	// Import into the named bucket only. Use its own settings from the archive, or else those of the
	// archive's only bucket.
	if to := query.Get("bucket"); to != "" {
		names := slices.Collect(maps.Keys(byBucket))
		switch {
		case byBucket[to] != nil:
			names = []string{to}
		case len(names) != 1:
			return s3.Errorf(s3.CodeInvalidRequest, "The file has the settings of %d buckets, and none of %s.", len(names), to)
		}
		byBucket = map[string]map[string][]byte{to: byBucket[names[0]]}
	}
	a := importedBuckets{map[string]map[string]any{}}
	for _, name := range slices.Sorted(maps.Keys(byBucket)) {
		status := map[string]any{}
		a.Buckets[name] = status
		bucket, err := object.ParseBucket(name)
		if err != nil {
			status["error"] = plainMessage(c, err)
			continue
		}
		if err := c.ensureBucket(bucket, byBucket[name]["object-lock.xml"] != nil); err != nil {
			status["error"] = plainMessage(c, err)
			continue
		}
		for _, f := range bucketFiles {
			text, names := byBucket[name][f.name]
			if !names {
				continue
			}
			switch {
			case len(text) > bucketFileMax:
				err = s3.Errorf(s3.CodeMaxMessageLengthExceeded, "%s has %d bytes; at most %d are allowed.", f.name, len(text), bucketFileMax)
			case f.set != nil:
				err = f.set(c, bucket, text)
			default:
				err = c.setDocument(bucket, bucketconfig.TypeOf(f.document), text)
			}
			if errs.Is(err, errs.Canceled) {
				return err
			}
			status[f.status] = importedFile{IsSet: err == nil, Err: plainMessage(c, err)}
		}
	}
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text)
	return nil
}

// plainMessage returns the message that a client may see for err, or "" if err is nil.
func plainMessage(c *call, err error) string {
	if err == nil {
		return ""
	}
	e, _ := c.ErrorOf(err)
	return e.Message
}

func (c *call) ensureBucket(name object.Bucket, lock bool) error {
	_, err := c.Port.Objects.CreateBucket(c.HTTP.Context(), c.ask(iam.CreateBucket, name), &metapb.CreateBucket{
		Owner: c.Account.CanonicalID, Region: c.Port.Region, ObjectLock: lock,
	}, bucketconfig.Set{})
	if errs.Is(err, errs.BucketOwned) {
		return nil
	}
	return err
}

func (c *call) setDocument(bucket object.Bucket, t *bucketconfig.Type, text []byte) error {
	c.tagsPending = t.Name == "tagging"
	defer func() { c.tagsPending, c.tags = false, nil }()
	permit, err := c.Port.Objects.Allow(c.HTTP.Context(), c.ask(t.Write, bucket))
	if err != nil {
		return err
	}
	d, err := parseBucketFile(bucket, t, text)
	if err != nil {
		return err
	}
	if err := configcheck.Prepare(c.HTTP.Context(), c.Port.Identities, bucket, d); err != nil {
		return err
	}
	if n, ok := d.(*bucketconfig.Notification); ok {
		q := notify.Request{Bucket: permit.Bucket(), SkipTest: true, Documents: c.Port.Objects.Documents}
		if err := c.Port.Notify.Prepare(c.WithRequester(c.HTTP.Context(), ""), n, q); err != nil {
			return err
		}
	}
	c.tags, _ = d.(bucketconfig.Tagging) // SetDocument authorizes again, with the parsed tags.
	c.tagsPending = false
	return c.Port.Objects.SetDocument(c.HTTP.Context(), permit, t, d)
}

func parseBucketFile(bucket object.Bucket, t *bucketconfig.Type, text []byte) (bucketconfig.Document, error) {
	if t.Name != "policy" {
		return t.Parse(expiryTime.ReplaceAll(text, nil))
	}
	d, err := configcheck.ParseMinIOPolicy(bucket, text)
	if err == nil && d == nil { // Removing the bucket's policy needs another permission.
		return nil, s3.NewError(s3.CodeMalformedPolicy, "The policy has no statement with an effect.")
	}
	if err != nil {
		return nil, err
	}
	return configcheck.WidenRestrictions(d)
}

func (c *call) setLockFile(bucket object.Bucket, text []byte) error {
	d, err := s3.ParseBucketLock(text)
	if err != nil {
		return err
	}
	permit, err := c.Port.Objects.Allow(c.HTTP.Context(), c.ask(iam.PutBucketObjectLock, bucket))
	if err != nil {
		return err
	}
	return c.Port.Objects.SetBucketLock(c.HTTP.Context(), permit, configcheck.LockToProto(d))
}

func (*call) lockFile(row *metapb.BucketRow) ([]byte, error) {
	if !row.ObjectLock {
		return nil, nil
	}
	return s3.AppendBucketLock(nil, configcheck.LockOf(row)), nil
}

func (c *call) setVersioningFile(bucket object.Bucket, text []byte) error {
	word, err := s3.ParseVersioning(text)
	e := s3.ErrorOf(err)
	illegal := e != nil && e.Code == s3.CodeIllegalVersioningConfigurationException
	if illegal && !strings.Contains(string(text), "<Status>") {
		return nil // Versioning was never enabled for the exported bucket.
	}
	if err != nil {
		return err
	}
	permit, err := c.Port.Objects.Allow(c.HTTP.Context(), c.ask(iam.PutBucketVersioning, bucket))
	if err != nil {
		return err
	}
	return c.Port.Objects.SetVersioning(c.HTTP.Context(), permit, configcheck.VersioningOf(word))
}

func (*call) versioningFile(row *metapb.BucketRow) ([]byte, error) {
	if row.Versioning == metapb.Versioning_UNVERSIONED {
		return nil, nil
	}
	return s3.AppendVersioning(nil, configcheck.VersioningWords[row.Versioning]), nil
}

func (c *call) runQuotaCall(name string, query url.Values, body []byte) (any, error) {
	ask := c.IdentityAsk(c.conditionKey, func(q any) error { return identity.FillMinIO(query, body, q) })
	return c.Port.Identities.Do(c.HTTP.Context(), identity.MinIO, name, ask)
}

func (c *call) setQuotaFile(bucket object.Bucket, text []byte) error {
	_, err := c.runQuotaCall("set-bucket-quota", url.Values{"bucket": {string(bucket)}}, text)
	return request.IdentityError(err)
}

func (c *call) quotaFile(row *metapb.BucketRow) ([]byte, error) {
	q, err := c.runQuotaCall("get-bucket-quota", url.Values{"bucket": {row.Name}}, nil)
	if err != nil {
		return nil, request.IdentityError(err)
	}
	text, err := json.Marshal(q)
	if string(text) == `{"quota":0,"size":0}` {
		return nil, err
	}
	return text, err
}
