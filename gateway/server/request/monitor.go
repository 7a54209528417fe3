package request

import (
	"errors"
	"net/http"
	"strings"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/telemetry/monitor"
)

// This file reports requests to the monitor, which keeps the list of running requests and feeds
// live streams. The code runs for every request and must not allocate.

func (r *Request) monitorBegin() {
	p := r.pipeline
	if p.Monitor == nil {
		return
	}
	api := p.Name
	if r.Console {
		api = Console
	}
	r.running.Origin = monitor.Origin{
		Start: r.Began(), ID: r.ID, API: string(api), Method: r.HTTP.Method,
		Remote: r.HTTP.RemoteAddr, Forwarded: r.HTTP.Header["X-Forwarded-For"], Proxies: p,
	}
	p.Monitor.Begin(&r.running)
}

// ClientAddress implements monitor.Proxies.
func (p *Pipeline) ClientAddress(remote string, forwarded []string) string {
	f := condkeys.Request{Request: &http.Request{RemoteAddr: remote, Header: http.Header{"X-Forwarded-For": forwarded}}, Proxies: p.Proxies}
	return f.Address()
}

// Publish shows the request's operation, resource and caller in the list of running requests.
func (r *Request) Publish() {
	if r.pipeline.Monitor != nil {
		r.running.Describe(r.subject())
	}
}

func (r *Request) subject() monitor.Subject {
	s := monitor.Subject{Operation: r.Operation, Account: r.Terms.Owner, Probe: r.Quiet || r.Probe, Stream: r.stream}
	s.Bucket, s.Key = r.handler.Names()
	s.Storage = r.pipeline.Name == S3 || s.Bucket != ""
	path := r.HTTP.URL.Path
	restProbe := s.Probe && r.pipeline.Name == REST
	if strings.HasPrefix(path, "/admin/") || strings.HasPrefix(path, "/minio/") || restProbe {
		// Only these paths are reported, because others may contain a signed download ticket.
		s.Path = path
	}
	if who := r.Account; who == iam.Anonymous {
		s.Anonymous = true
	} else if who != nil {
		s.Caller = who
		s.AccessKey = who.AccessKey
		s.Account = who.CanonicalID
	} else {
		s.AccessKey = r.claimed
	}
	return s
}

func (r *Request) monitorEnd() {
	m := r.pipeline.Monitor
	if m == nil {
		return
	}
	e := monitor.Ended{
		Origin: r.running.Origin, Subject: r.subject(),
		Status: r.Status, Code: r.Code, Message: r.Message, Aborted: r.Broken,
		Took: r.Took, FirstByte: r.FirstByte, In: r.In, Out: r.Out, TraceID: r.TraceID,
	}
	e.BucketExists = r.Terms.Owner != ""
	if who := r.Account; who != nil {
		e.AccountID, e.AccountName = who.AccountID, who.DisplayName
	}
	e.Probe = e.Probe || isConsoleLookup(&e)
	action, d, refused := r.Trail.Refusal(r.Status == http.StatusForbidden)
	if denied, ok := errors.AsType[*objects.Denied](r.Cause); ok {
		action, d = denied.Action, denied.Decision
		refused = action != ""
	}
	if refused {
		e.Denial = monitor.Denial{
			Refused: true, Explicit: d.Denied, Action: string(action),
			By: string(d.By), Policy: d.Policy, Sid: d.Sid, Position: d.Denying,
		}
	}
	m.End(&r.running, &e)
}

// isConsoleLookup reports whether the console has asked for an object or a setting of a bucket only
// to learn that there is none. S3 responds to that with 404, but nothing has failed.
func isConsoleLookup(e *monitor.Ended) bool {
	if e.Status != http.StatusNotFound || e.API != string(Console) || e.Bucket == "" {
		return false
	}
	missingSetting := e.Method == http.MethodGet && e.Key == "" && e.Code != "NoSuchBucket"
	return e.Method == http.MethodHead || missingSetting
}
