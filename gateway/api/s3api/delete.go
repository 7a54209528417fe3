package s3api

import (
	"net/http"
	"strconv"

	"go.uber.org/zap"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/authzlog"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// refuseForceDelete refuses the header with which `mc rm --purge` asks MinIO to remove all versions
// of a key, locked or not. Ignoring it would report success and keep them.
func (c *call) refuseForceDelete() error {
	const name = "x-minio-force-delete"
	for _, value := range c.HTTP.Header.Values(name) {
		if force, err := strconv.ParseBool(value); force || err != nil {
			return s3.NotImplementedHeader(name)
		}
	}
	return nil
}

func (c *call) deleteObject() error {
	if err := c.refuseForceDelete(); err != nil {
		return err
	}
	conditions, err := s3.ParseWriteConditions(c.op, c.Headers)
	if err != nil {
		return err
	}
	permit, err := c.allow()
	if err != nil {
		return err
	}
	key := deleteKey(string(c.key), c.version, &conditions)
	key.Bypass = s3.BypassesGovernance(c.Headers)
	res, err := c.s.objects.Delete(c.HTTP.Context(), permit, []*metapb.DeleteKey{key})
	if err != nil {
		return err
	}
	if len(res.GetResults()) != 1 {
		return errs.E("gateway.deleteObject", errs.Other, "%d results for one key", len(res.GetResults()))
	}
	if err := deleteError(res.Results[0]); err != nil {
		return err
	}
	if r := res.Results[0]; len(r.Version) > 0 {
		c.Set("x-amz-version-id", object.VersionID(r))
	} else if c.version != "" && permit.Bucket().GetVersioning() != metapb.Versioning_UNVERSIONED {
		c.Set("x-amz-version-id", c.version)
	}
	if res.Results[0].DeleteMarker {
		c.Set("x-amz-delete-marker", "true")
	}
	c.SendEmpty(http.StatusNoContent)
	return nil
}

// deleteKey builds the command's entry for one key to delete. If-Match fails if the key has no
// object, whereas the size and time conditions can fail only for an existing object.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteObject.html
func deleteKey(key, version string, w *s3.WriteConditions) *metapb.DeleteKey {
	return &metapb.DeleteKey{Key: key, Version: version, Conditions: writeConditions(w), Strict: w.IfMatch.Set}
}

// deleteError returns the error for one key of a delete, or nil if the key was deleted.
func deleteError(r *metapb.DeleteResult) error {
	if !r.GetFailed() && r.GetKind() == 0 {
		return nil
	}
	return errs.E("delete", errs.Kind(r.Kind), "%s", r.Message)
}

func (c *call) deleteObjects() error {
	if err := c.refuseForceDelete(); err != nil {
		return err
	}
	permit, err := c.allow()
	if err != nil {
		return err
	}
	body, err := c.readXML(s3.DeleteBodyMax)
	if err != nil {
		return err
	}
	req, err := s3.ParseDelete(body)
	if err != nil {
		return err
	}
	if err := c.resolveDeleteItems(req.Objects); err != nil {
		return err
	}
	c.Trail.Names = true
	results, err := c.deleteItems(permit, req.Objects)
	if err != nil {
		return err
	}
	for i := range results {
		c.Trail.Done(authzlog.Key{Name: object.Key(results[i].Key), Version: results[i].VersionID, Code: codeOf(results[i].Err)})
	}
	c.deleted = results
	c.logDeleteResults(results)
	c.SendXML(func(dst []byte) []byte { return s3.AppendDeleteResults(dst, results, req.Quiet) })
	return nil
}

func codeOf(e *s3.Error) string {
	if e == nil {
		return ""
	}
	return string(e.Code)
}

// deletedLineMax is the approximate limit on the bytes of keys in one log line. System journals
// truncate longer lines.
const deletedLineMax = 16 << 10

// logDeleteResults logs which keys DeleteObjects deleted, which it did not, and which policy
// statement denied them. The request's own log line has no room for these details.
func (c *call) logDeleteResults(results []s3.DeleteResult) {
	if !c.s.log.Core().Enabled(zap.InfoLevel) {
		return
	}
	type outcome struct{ code, by, in string }
	all := make(map[outcome][]string)
	for i := range results {
		r := &results[i]
		o := outcome{code: codeOf(r.Err)}
		if d, refused := c.Trail.RefusedKey(object.Key(r.Key), r.VersionID); refused {
			o.by, o.in = d.Sid, authzlog.DeniedIn(d)
		}
		all[o] = append(all[o], r.Key)
	}
	for o, keys := range all {
		message, fields := "deleted", []zap.Field{zap.String("request_id", c.ID), zap.String("bucket", string(c.bucket))}
		if o.code != "" {
			message, fields = "not deleted", append(fields, zap.String("code", o.code))
		}
		if o.in != "" {
			fields = append(fields, zap.String("denied_by", o.by), zap.String("denied_in", o.in))
		}
		for len(keys) > 0 {
			n := 1
			for size := len(keys[0]); n < len(keys) && size+len(keys[n]) <= deletedLineMax; n++ {
				size += len(keys[n])
			}
			c.s.log.Info(message, append(fields[:len(fields):len(fields)], zap.Strings("keys", keys[:n]))...)
			keys = keys[n:]
		}
	}
}

// deleteItems deletes the items of DeleteObjects and returns a result for each. The failure of one
// key does not affect the others.
func (c *call) deleteItems(permit objects.Permit, items []s3.DeleteItem) ([]s3.DeleteResult, error) {
	results := make([]s3.DeleteResult, len(items))
	keys, at := make([]*metapb.DeleteKey, 0, len(items)), make([]int, 0, len(items))
	for i := range items {
		o := &items[i]
		results[i] = s3.DeleteResult{Key: o.Key, VersionID: o.VersionID}
		if _, err := s3.CheckKey(o.Key); err != nil {
			results[i].Err = c.s3Error(err)
			continue
		}
		keys, at = append(keys, deleteKey(o.Key, o.VersionID, &o.Conditions)), append(at, i)
	}
	if len(keys) == 0 {
		return results, nil
	}
	for _, k := range keys {
		k.Bypass = s3.BypassesGovernance(c.Headers)
	}
	res, err := c.s.objects.Delete(c.HTTP.Context(), permit, keys)
	if err != nil {
		return nil, err
	}
	if len(res.GetResults()) != len(keys) {
		return nil, errs.E("gateway.deleteObjects", errs.Other, "%d results for %d keys", len(res.GetResults()), len(keys))
	}
	for n, r := range res.Results {
		err := deleteError(r)
		results[at[n]].Err = s3.ErrorOf(err)
		// A malformed version ID causes NoSuchVersion here, whereas DeleteObject returns InvalidArgument.
		if object.RefusalOf(err).Version {
			results[at[n]].Err = s3.NewError(s3.CodeNoSuchVersion, "")
		}
		results[at[n]].DeleteMarker = r.DeleteMarker
		if r.DeleteMarker {
			results[at[n]].MarkerVersionID = object.VersionID(r)
		}
	}
	return results, nil
}
