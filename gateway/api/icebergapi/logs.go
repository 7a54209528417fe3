package icebergapi

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/server/accesslog"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/authzlog"
	"minikv/internal/object"
)

// decision is the outcome of authorizing an action.
type decision struct {
	action iam.Action
	iam.Decision
}

// update replaces d, unless that would hide a write behind a read that it needs.
func (d decision) update(next decision) decision {
	reads := next.action == iam.GetObject || next.action == iam.ListBucket
	if d.Allowed && next.Allowed && reads {
		return d
	}
	return next
}

// usedKeys collects the decisions of a request, so that the logs name each object as they would if
// the caller had used S3.
type usedKeys struct {
	request decision
	keys    map[object.Key]decision
}

func (u *usedKeys) hear(ask objects.Ask, d iam.Decision) {
	next := decision{ask.Action, d}
	u.request = u.request.update(next)
	if ask.Key == "" {
		return
	}
	if u.keys == nil {
		u.keys = map[object.Key]decision{}
	}
	u.keys[ask.Key] = u.keys[ask.Key].update(next)
}

func (u *usedKeys) addTo(t *authzlog.Trail) {
	t.Names = true
	t.Object(objects.Ask{Action: u.request.action}, u.request.Decision)
	for _, key := range slices.Sorted(maps.Keys(u.keys)) {
		t.Object(objects.Ask{Action: u.keys[key].action, Key: key}, u.keys[key].Decision)
		t.Done(authzlog.Key{Name: key})
	}
}

// Names implements request.Handler.
func (c *call) Names() (bucket, key string) {
	if c.id.Name == "" {
		return string(c.bucket), c.id.Namespace.Prefix()
	}
	return string(c.bucket), c.id.Key()
}

// LogAccess implements request.Handler.
func (c *call) LogAccess() {
	unread := c.Terms.Owner == "" // the request ended before the bucket was read
	logged := unread || c.Terms.Logging.Bucket != ""
	if c.Port.AccessLog == nil || c.bucket == "" || !logged {
		return
	}
	e := c.AccessEntry()
	e.Operation, e.HostID = "REST."+c.method+".ICEBERG", c.Port.HostID()
	if unread {
		c.Port.AccessLog.Find(&e)
		return
	}
	c.Port.AccessLog.Add(c.Terms.Logging, &e)
	c.logKeys(e, &c.used)
}

func (c *call) logKeys(e accesslog.Entry, used *usedKeys) {
	e.Sent = 0
	for key, d := range used.keys {
		verb := strings.TrimSuffix(strings.TrimPrefix(string(d.action), "s3:"), "Object")
		e.Key, e.Operation = string(key), "BATCH."+strings.ToUpper(verb)+".OBJECT"
		c.Port.AccessLog.Add(c.Terms.Logging, &e)
	}
}

// logDeleted logs deleted files while the request runs, because a table may have more of them than
// fit into memory.
func (c *call) logDeleted(deleted *usedKeys) {
	if c.Port.Audits() {
		deleted.addTo(&c.Trail)
		record := audit.Record{Time: c.Began(), RequestID: c.ID, TraceID: c.TraceID, Operation: c.Operation, Status: http.StatusNoContent}
		c.Port.Audit.Write(true, c.Audited(record)[1:]...) // the first is the request's own
		c.Trail = authzlog.Trail{}
	}
	if c.Port.AccessLog != nil && c.Terms.Logging.Bucket != "" {
		e := c.AccessEntry()
		e.Status, e.HostID = http.StatusNoContent, c.Port.HostID()
		c.logKeys(e, deleted)
	}
}
