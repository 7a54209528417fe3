package main

import (
	"go/types"
	"regexp"
	"slices"
	"strings"

	"minikv/gateway/identity"
	"minikv/internal/ops"
)

// endpoint is an operation of the admin API, as the reference page and the OpenAPI file show it.
type endpoint struct {
	path        string // below /admin/v1/
	description string // its first sentence is the summary
	right       string // the policy action that lets others than root call it
	alsoGet     bool
	request     []field
	response    []field
	named       types.Type // the response's own type, if it has one that operations share
	event       types.Type // the events of a long-running operation
	media       string     // the type of a binary response
}

// endpointGroup has the endpoints below one heading.
type endpointGroup struct {
	title, intro string
	endpoints    []endpoint
}

func (e *endpoint) summary() string {
	first, _, _ := strings.Cut(e.description, ". ")
	return strings.TrimSuffix(first, ".") + "."
}

// endpointGroups returns all operations. It reports those that lack a description to p.
func (s *schema) endpointGroups(p *page) []endpointGroup {
	return append([]endpointGroup{s.storeGroup(p), s.objectsGroup()}, s.identityGroups(p)...)
}

const storeIntro = "These operations require root credentials, unless they name a policy action that allows them to " +
	"users of root's account. Any node accepts them, and forwards them to the Raft leader if necessary. A node runs " +
	"up to 32 operations and 16 live streams at once and answers further ones with 503. After a 503 " +
	"`IndeterminateResult`, check whether the operation took effect before you repeat it.\n\n" +
	"A long-running operation streams lines of JSON: `{\"event\": ...}` for progress, empty lines as " +
	"keepalives, and finally `{\"result\": ...}` with the response or `{\"error\": ...}`. A stream " +
	"without such a final line was cut short."

func (s *schema) storeGroup(p *page) endpointGroup {
	group := endpointGroup{title: "Store and cluster operations", intro: storeIntro}
	for _, op := range ops.All() {
		sig, found := s.operation(op.Name)
		lacksEvent := op.Kind == ops.Job && op.Event == nil
		if op.Description == "" || !found || lacksEvent {
			p.failf("%s has no description, no newOp call or no event type", op.Name)
			continue
		}
		e := endpoint{path: op.Name, description: op.Description, right: op.Right, request: s.fields(sig.request), named: sig.response}
		switch op.Place {
		case ops.Here:
			e.description += " Runs on the node that receives the request."
		case ops.Gateway:
			e.description += " Runs on the gateway that receives the request."
		}
		switch op.Kind {
		case ops.Ask:
			e.alsoGet = true
		case ops.Bytes:
			e.alsoGet, e.media = true, "application/octet-stream"
		case ops.Job:
			e.event = s.event(op)
		}
		group.endpoints = append(group.endpoints, e)
	}
	return group
}

const (
	findDescription = "Searches the keys below a prefix. It is authorized like a listing of that prefix " +
		"(`s3:ListBucket`). One request is one step of about half a second: repeat it with `cursor` and " +
		"add up the totals. In the order `key`, a step also ends when `limit` objects have matched. In " +
		"another order, each step returns its own first `limit` objects, which the client merges."
	zipDescription = "Streams objects as a zip archive, uncompressed and with ZIP64 where needed. Each prefix requires " +
		"`s3:ListBucket`, and each object `s3:GetObject`. All of them are checked before the first byte, " +
		"and an error names the key. A later failure closes the connection, so an incomplete archive " +
		"never looks complete. An object of a prefix that is deleted during the download is left out.\n\n" +
		"In names, underscores replace `.` and `..` segments, empty segments, backslashes, control " +
		"characters and the colon of a drive letter. If two names collide, one gets a number. An archive " +
		"holds about 200,000 objects, or fewer with long keys; a larger selection gets 413."
)

func (s *schema) objectsGroup() endpointGroup {
	typeOf := func(name string) types.Type { return s.bulk.Types.Scope().Lookup(name).Type() }
	return endpointGroup{
		title: "Search and archives",
		intro: "These operations act on the current objects of any bucket, with the caller's own permissions. " +
			"Nodes with the gateway role serve them.",
		endpoints: []endpoint{
			{path: "objects/find", description: findDescription, request: s.fields(typeOf("FindRequest")), named: typeOf("FindResponse")},
			{path: "objects/zip", description: zipDescription, request: s.fields(typeOf("ZipRequest")), media: "application/zip"},
		},
	}
}

func (s *schema) identityGroups(p *page) (groups []endpointGroup) {
	var remaining []string
	for _, service := range []string{identity.IAM, identity.STS, identity.Usage, identity.KMS, identity.Keyring} {
		for _, name := range identity.Names(service) {
			remaining = append(remaining, service+"/"+name)
		}
	}
	for _, section := range verbSections {
		group := endpointGroup{title: section.title, intro: section.intro}
		for _, v := range section.verbs {
			e, found := s.identityEndpoint(v)
			i := slices.Index(remaining, v.path)
			if i < 0 || !found {
				p.failf("verbSections describes %s, which does not exist", v.path)
				continue
			}
			remaining = slices.Delete(remaining, i, i+1)
			group.endpoints = append(group.endpoints, e)
		}
		groups = append(groups, group)
	}
	for _, path := range remaining {
		p.failf("%s has no description: add it to verbSections", path)
	}
	return groups
}

func (s *schema) identityEndpoint(v verb) (endpoint, bool) {
	_, name, _ := strings.Cut(v.path, "/")
	sig, found := s.verb(name)
	used := func(t types.Type) []field {
		return slices.DeleteFunc(s.fields(t), func(f field) bool { return !usesField(name, f) })
	}
	e := endpoint{path: v.path, description: v.description, request: used(sig.request), response: used(sig.response)}
	if named, ok := pointee(sig.response).(*types.Named); ok && named.Obj().Exported() {
		e.named = named
	}
	return e, found
}

// usedBy covers the request and response structs that several identity operations share. It maps
// each field that only some of those operations use to a regular expression for their names.
var usedBy = map[string]string{
	"Holder.UserName":                     "User",
	"Holder.GroupName":                    "Group",
	"Holder.RoleName":                     "Role",
	"tagRequest.PolicyArn":                "Policy",
	"tagRequest.OpenIDConnectProviderArn": "Provider",
	"policyRequest.VersionId":             "Version$",
	"policyRequest.Force":                 "^DeletePolicy$",
	"providerRequest.ClientID":            "ClientID",
	"providerRequest.ThumbprintList":      "Thumbprint",
	"keyRequest.Status":                   "^Update",
	"Paging.PathPrefix":                   "^List(Users$|Groups$|Roles$|Policies$|Attached|Entities)",
	"Factor.SerialNumber":                 refused,
	"Factor.TokenCode":                    refused,
	".PermissionsBoundary":                refused,
}

// refused is a pattern that matches no operation. It marks a field that the server rejects in every
// request.
const refused = "^$"

func usesField(verb string, f field) bool {
	return regexp.MustCompile(usedBy[f.owner+"."+f.name]).MatchString(verb)
}
