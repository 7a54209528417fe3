package request

import (
	"go.uber.org/zap"

	"minikv/gateway/server/accesslog"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/authzlog"
)

// Line implements httpserver.Visitor. It appends the fields of the request's log line. The S3 and
// REST ports use different field names for the resource and for an aborted response, and log
// processors depend on those names.
func (r *Request) Line(fields []zap.Field) []zap.Field {
	rest := r.pipeline.Name != S3
	accessKey := ""
	if r.Account != nil {
		accessKey = r.Account.AccessKey
	}
	if rest {
		fields = append(fields, zap.String("path", r.HTTP.URL.EscapedPath()))
	} else {
		bucket, key := r.handler.Names()
		fields = append(fields, zap.String("remote", r.HTTP.RemoteAddr), zap.String("bucket", bucket), zap.String("key", key))
	}
	tookMs := float64(r.Took.Microseconds()) / 1000
	fields = append(fields, zap.Int("status", r.Status), zap.Duration("took", r.Took), zap.Float64("took_ms", tookMs))
	if rest {
		fields = append(fields, zap.String("remote", r.HTTP.RemoteAddr), zap.String("access_key", accessKey))
	}
	fields = append(fields, zap.Int64("in", r.In), zap.Int64("out", r.Out))
	if rest {
		fields = append(fields, zap.Bool("broken", r.Broken))
	} else if accessKey != "" {
		fields = append(fields, zap.String("access_key", accessKey))
	}
	if r.Code != "" {
		fields = append(fields, zap.String("code", r.Code))
	}
	if r.Cause != nil {
		fields = append(fields, zap.Error(r.Cause))
		if d, refused := r.Trail.Refused(r.Cause); refused {
			fields = append(fields, zap.String("denied_by", d.Sid), zap.String("denied_in", authzlog.DeniedIn(d)))
		}
	}
	if r.Broken && !rest {
		fields = append(fields, zap.Bool("broken_off", true))
	}
	if r.Alike > 0 {
		fields = append(fields, zap.Int64("alike_since", r.Alike))
	}
	return fields
}

// Audited implements httpserver.Visitor: it returns the request's audit records.
func (r *Request) Audited(record audit.Record) []audit.Record {
	record.Port = string(r.pipeline.Name)
	if r.Console {
		record.Port = string(Console)
	}
	record.Bucket, record.Key = r.handler.Names()
	client := r.facts()
	return r.Trail.Records(r.handler.Describe(record), &client, r.Cause)
}

func (r *Request) logAccess() {
	if r.Status != 0 {
		r.handler.LogAccess()
	}
}

// AccessEntry returns the access log entry of a finished request. The protocol must still set the
// entry's Operation.
func (r *Request) AccessEntry() accesslog.Entry {
	ended := accesslog.Request{Request: r.HTTP, Call: &r.Call, Who: r.Account, Auth: r.Auth, Terms: &r.Terms, Proxies: r.pipeline.Proxies}
	e := ended.Entry()
	e.Bucket, e.Key = r.handler.Names()
	e.Region = r.pipeline.Region
	//lint:ignore SA1008 responses spell the name as AWS does
	if v := r.Header()["x-amz-version-id"]; len(v) > 0 {
		e.Version = v[0]
	}
	return e
}
