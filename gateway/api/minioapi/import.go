package minioapi

// This file has calls that minikv adds to MinIO's admin API for `minikv import` and `minikv
// export`.

import (
	"encoding/json"
	"net/http"
	"net/url"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/identity"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/internal/lazyregexp"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// importRecord reads or writes the record of what `minikv import` has copied into a bucket. The
// record decides which settings a later import may replace, so it requires the same permissions as
// the bucket policy.
func (c *call) importRecord(query url.Values, body []byte) error {
	bucket, err := object.ParseBucket(query.Get("bucket"))
	if err != nil {
		return err
	}
	if c.HTTP.Method == http.MethodPut {
		if err := c.setDocument(bucket, bucketconfig.TypeOf(bucketconfig.ImportRecordName), body); err != nil {
			return err
		}
		c.SendEmpty(http.StatusNoContent)
		return nil
	}
	set, err := c.Port.Objects.Documents(c.HTTP.Context(), c.ask(iam.GetBucketPolicy, bucket))
	if err != nil {
		return err
	}
	record, _ := set[bucketconfig.ImportRecordName].(bucketconfig.ImportRecord)
	c.SendAs(s3port.JSON, http.StatusOK, record)
	return nil
}

var importSource = lazyregexp.New(`^[\w-]{1,32}$`)

// syncIAM is like importIAM for a named source. It also updates and removes the identities that
// earlier imports from that source created.
func (c *call) syncIAM(query url.Values, body []byte) error {
	all, err := minioadmin.ReadIdentities(body)
	if err != nil {
		return s3.NewError(s3.CodeInvalidRequest, "Cannot read the body: "+err.Error()+".")
	}
	o := identity.SyncOptions{Root: query.Get("root"), Source: query.Get("source"), DryRun: query.Get("dry-run") == "true"}
	if !importSource.MatchString(o.Source) {
		return s3.InvalidArgument("source", o.Source, "A source has 1 to 32 letters, digits, hyphens and underscores.")
	}
	taken, err := c.Port.Identities.SyncMinIO(c.HTTP.Context(), c.IdentityAsk(c.conditionKey, nil), all, o)
	if err != nil {
		return request.IdentityError(err)
	}
	text, err := json.Marshal(map[string]any{"taken": taken})
	if err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text)
	return nil
}

// kmsKey responds with the description of a KMS key. Clients use it to find the key's name, because
// responses about objects contain only its ID. A PUT creates the key.
func (c *call) kmsKey(query url.Values, _ []byte) error {
	if c.HTTP.Method == http.MethodPut {
		return c.importKMSKey(query.Get("id"))
	}
	return c.callKMS("DescribeKey", url.Values{"KeyId": {query.Get("id")}})
}

// createKMSKey creates a key as minikv kms add does.
func (c *call) createKMSKey(query url.Values, _ []byte) error {
	return c.callKMS("CreateKey", url.Values{"Name": {query.Get("id")}})
}

func (c *call) callKMS(action string, fields url.Values) error {
	ask := c.IdentityAsk(c.conditionKey, func(q any) error { return identity.FillMinIO(fields, nil, q) })
	answer, err := c.Port.Identities.Do(c.HTTP.Context(), identity.KMS, action, ask)
	if err != nil {
		return request.IdentityError(err)
	}
	text, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text)
	return nil
}

// importKMSKey creates a missing KMS key as the import of an encrypted version would. A bucket's
// default encryption needs it before the first version arrives.
func (c *call) importKMSKey(name string) error {
	if !c.Account.Operator() {
		return s3.NewError(s3.CodeAccessDenied, "This operation requires root credentials.")
	}
	v := object.ImportedVersion{KMSKey: name, Row: &metapb.ObjectRow{Seal: &metapb.Seal{Kind: object.SealedByMaster}}}
	_, err := c.Port.Objects.SealOfImport(c.HTTP.Context(), &metapb.BucketRow{Owner: c.Account.CanonicalID}, v)
	if err == nil {
		c.SendEmpty(http.StatusNoContent)
	}
	return err
}
