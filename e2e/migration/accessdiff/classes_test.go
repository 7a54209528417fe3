//go:build e2e

package accessdiff

import (
	"slices"
	"strings"
)

// difference is a decision in which minikv differs from MinIO.
type difference struct {
	decision
	sc           *scenario
	store        string
	theirs, ours map[decision]bool // all decisions of the scenario
}

// class is a row of the manual's table.
type class struct {
	name       string
	allowsMore bool // minikv allows what MinIO denies
	has        func(difference) bool
}

// classOf returns the name of the first class that has a difference, or "".
func classOf(d difference) string {
	for _, c := range classes {
		if c.allowsMore == d.ours[d.decision] && c.has(d) {
			return c.name
		}
	}
	return ""
}

func (d difference) is(requests ...string) bool { return slices.Contains(requests, d.request) }

func (d difference) signed() bool { return d.caller != visitor }

// own returns the policies that decide for the caller on MinIO.
func (d difference) own() document { return d.sc.policiesOf(d.caller) }

// allowsAny reports whether one of the stores allows the caller one of the requests.
func (d difference) allowsAny(caller string, requests ...string) bool {
	return slices.ContainsFunc(requests, func(r string) bool { return d.ours[decision{caller, r}] || d.theirs[decision{caller, r}] })
}

// onBucket reports whether the request needs a permission on the bucket itself.
func (d difference) onBucket() bool {
	i := slices.IndexFunc(requests, func(r request) bool { return r.name == d.request })
	return !strings.HasPrefix(requests[i].target, "/$B/") && !d.is("delete many")
}

func (d difference) namesBucketWithSlash(effect string) bool {
	return d.own().has(effect, d.sc.name("bucket")+`/*"`, d.sc.name("bucket")+`/"`)
}

var listings = []string{"list", "list without prefix", "list pub", "list home"}

// parts has the requests whose permissions another request combines.
var parts = map[string][]string{
	"copy": {"get private", "put"}, "put with tags": {"put", "put tags"}, "get attributes": {"get", "get tags"}, "put with acl": {"put"},
}

var classes = []class{
	{"A bucket policy grants to users too", true, func(d difference) bool {
		if !d.signed() {
			return false
		}
		dependsOnCaller := d.store == newOne && d.sc.policies[visitor].has("Allow", "aws:user")
		// The caller's own policy grants the reading, and the bucket's the attributes.
		addsAttributes := d.is("get attributes") && d.ours[decision{d.caller, "get"}] && d.sc.policies[visitor].has("Allow", `GetObjectAttributes"`)
		return dependsOnCaller || addsAttributes || d.allowsAny(visitor, append(parts[d.request], d.request)...)
	}},
	{"Actions include tags and versions", true, func(d difference) bool {
		reads := d.is("get tags") && d.own().has("", `GetObject"`, `GetObjectVersion"`, `*Object"`)
		uploads := d.is("put tags") && d.own().has("", `PutObject"`, `*Object"`)
		lists := d.is("list versions") && d.allowsAny(user, "list versions") && d.own().has("Allow", `ListBucket"`)
		return d.signed() && (reads || uploads || lists)
	}},
	{"Listing reveals a missing key", true, func(d difference) bool {
		return d.is("get missing") && (d.allowsAny(d.caller, listings...) || d.allowsAny(visitor, listings...))
	}},
	{"Actions that MinIO ignores take effect", true, func(d difference) bool {
		deletes := d.is("delete version") && d.own().has("", "DeleteObjectVersion", "NotAction")
		readsACL := d.is("get acl") && d.own().has("Allow", "s3:*", "Get*", "GetObject*", "NotAction")
		return deletes || readsACL
	}},

	{"A bucket's Deny binds users too", false, func(d difference) bool {
		return d.signed() && d.store == newOne && d.sc.policies[visitor].has("Deny", `"*"`)
	}},
	{"A Deny reaches further", false, func(d difference) bool {
		combines := d.is("get tags", "put tags", "put with tags", "put with acl", "copy", "list versions", "get missing", "list buckets")
		combines = combines || (d.is("delete version") && d.own().has("", "DeleteObjectVersion"))
		lacksSession := d.caller == session && d.ours[sessionRefused] && d.sc.policies[user].has("Deny", "NotAction")
		return lacksSession || (combines && (d.own().has("Deny", "") || d.own().has("Allow", "NotAction")))
	}},
	{"Reading an ACL needs its own action", false, func(d difference) bool { return d.is("get acl") && d.allowsAny(d.caller, "get policy") }},
	{"Visitors cannot read or change a policy", false, func(d difference) bool { return !d.signed() && d.is("get policy", "put policy") }},
	{"In a bucket policy, no action implies another", false, func(d difference) bool {
		onlyVersions := strings.HasPrefix(d.request, "get") && d.own().has("Allow", `GetObjectVersion"`)
		return !d.signed() && (onlyVersions || d.is("get version", "delete version", "list versions", "put with tags", "copy"))
	}},
	{"In a bucket policy, `BUCKET/*` is not the bucket", false, func(d difference) bool {
		return !d.signed() && d.onBucket() && d.namesBucketWithSlash("Allow")
	}},
	{"A variable without a value grants nothing", false, func(d difference) bool {
		return !d.signed() && (d.own().has("Deny", "${aws:user") || d.own().has("Allow", "${aws:user") && d.own().has("Allow", "NotResource"))
	}},
}
