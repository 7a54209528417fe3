package main

import (
	"cmp"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"minikv/gateway/identity"
	"minikv/internal/ops"
)

func adminPage(p *page) {
	src, err := loadSource()
	if err != nil {
		p.failf("%w", err)
		return
	}
	s := &schema{src, map[string]*types.Named{}}
	p.heading(1, "Admin API")
	p.text("The admin API is served on the REST port (5000) of every node. The [command line](cli.md) is a " +
		"client of it. Each operation is a `POST` with a JSON object as the request body, which may be " +
		"empty if no field is needed. Authenticate with AWS Signature Version 4 for the service `s3`, or " +
		"with HTTP Basic, which requires TLS except on loopback.")
	p.block("sh", `curl -u "$MINIKV_ROOT_USER:$MINIKV_ROOT_PASSWORD" -d '{"UserName": "ann"}' \
  http://127.0.0.1:5000/admin/v1/iam/CreateUser`)
	p.text("A successful operation returns 200 and a JSON object, from which empty fields may be omitted. A " +
		"failure returns an HTTP error status and `{\"code\": ..., \"message\": ..., \"request_id\": ...}`. " +
		"Sizes are in bytes. A timestamp is an RFC 3339 string. Later versions may add response fields. " +
		"A request with an unknown field is refused with 400.")
	contents := []string{link(storeTitle, storeTitle), link(objectsTitle, objectsTitle)}
	for _, section := range verbSections {
		contents = append(contents, link(section.title, section.title))
	}
	p.list(append(contents, link("Data types", "Data types"))...)
	storeSection(p, s)
	objectsSection(p, s)
	identitySections(p, s)
	p.heading(2, "Data types")
	p.text("Fields without a description have the same meaning as in AWS's IAM, STS and KMS APIs.")
	s.typeSections(p)
}

const storeTitle = "Store and cluster operations"

func storeSection(p *page, s *schema) {
	p.heading(2, storeTitle)
	p.text("These operations require root credentials, unless they name a policy action that allows them to " +
		"users of root's account. Any node accepts them, and forwards them to the " +
		"Raft leader if necessary. Unknown request fields are an error. A node runs up to 32 operations " +
		"and 16 live streams at once and answers further ones with 503. After a 503 `IndeterminateResult`, check whether the " +
		"operation took effect before you repeat it.\n\n" +
		"A long-running operation streams lines of JSON: `{\"event\": ...}` for progress, empty lines as " +
		"keepalives, and finally `{\"result\": ...}` with the response or `{\"error\": ...}`. A stream " +
		"without such a final line was cut short.")
	for _, op := range ops.All() {
		text := op.Description
		sig, found := s.operation(op.Name)
		if text == "" || !found {
			p.failf("%s has no description or no newOp call", op.Name)
			continue
		}
		p.heading(3, "POST /admin/v1/"+op.Name)
		switch op.Place {
		case ops.Here:
			text += " Runs on the node that receives the request."
		case ops.Gateway:
			text += " Runs on the gateway that receives the request."
		}
		if op.Kind == ops.Ask || op.Kind == ops.Bytes {
			text += " Also available as `GET`."
		}
		if op.Right != "" {
			text += " Policy action: " + code(op.Right) + "."
		}
		p.text(text)
		if request := s.fields(sig.request); len(request) > 0 {
			s.table(p, "Request field", request)
		}
		response := "Response: `{}`."
		switch {
		case op.Kind == ops.Bytes:
			response = "Response: a binary stream (`application/octet-stream`)."
		case len(s.fields(sig.response)) > 0:
			response = "Response: " + s.typeName(sig.response) + "."
		}
		if op.Kind == ops.Job {
			if op.Event == nil {
				p.failf("%s has no event type", op.Name)
				continue
			}
			response += " Long-running, with events of type " + s.typeName(s.event(op)) + "."
		}
		p.text(response)
	}
}

const objectsTitle = "Search and archives"

func objectsSection(p *page, s *schema) {
	typeOf := func(name string) types.Type { return s.bulk.Types.Scope().Lookup(name).Type() }
	p.heading(2, objectsTitle)
	p.text("These operations act on the current objects of any bucket, with the caller's own permissions. " +
		"Nodes with the gateway role serve them. Unknown request fields are an error.")
	p.heading(3, "POST /admin/v1/objects/find")
	p.text("Searches the keys below a prefix. It is authorized like a listing of that prefix " +
		"(`s3:ListBucket`). One request is one step of about half a second: repeat it with `cursor` and " +
		"add up the totals. In the order `key`, a step also ends when `limit` objects have matched. In " +
		"another order, each step returns its own first `limit` objects, which the client merges.")
	s.table(p, "Request field", s.fields(typeOf("FindRequest")))
	p.text("Response: " + s.typeName(typeOf("FindResponse")) + ".")
	p.heading(3, "POST /admin/v1/objects/zip")
	p.text("Streams objects as a zip archive, uncompressed and with ZIP64 where needed. Each prefix requires " +
		"`s3:ListBucket`, and each object `s3:GetObject`. All of them are checked before the first byte, " +
		"and an error names the key. A later failure closes the connection, so an incomplete archive " +
		"never looks complete. An object of a prefix that is deleted during the download is left out.\n\n" +
		"In names, underscores replace `.` and `..` segments, empty segments, backslashes, control " +
		"characters and the colon of a drive letter. If two names collide, one gets a number. An archive " +
		"holds about 200,000 objects, or fewer with long keys; a larger selection gets 413.")
	s.table(p, "Request field", s.fields(typeOf("ZipRequest")))
	p.text("Response: a binary stream (`application/zip`).")
}

func identitySections(p *page, s *schema) {
	var remaining []string
	for _, service := range []string{identity.IAM, identity.STS, identity.Usage, identity.KMS, identity.Keyring} {
		for _, name := range identity.Names(service) {
			remaining = append(remaining, service+"/"+name)
		}
	}
	for _, section := range verbSections {
		p.heading(2, section.title)
		if section.intro != "" {
			p.text(section.intro)
		}
		for _, v := range section.verbs {
			_, name, _ := strings.Cut(v.path, "/")
			sig, found := s.verb(name)
			i := slices.Index(remaining, v.path)
			if i < 0 || !found {
				p.failf("verbSections describes %s, which does not exist", v.path)
				continue
			}
			remaining = slices.Delete(remaining, i, i+1)
			list := func(t types.Type) string {
				return s.inline(slices.DeleteFunc(s.fields(t), func(f field) bool { return !usesField(name, f) }))
			}
			p.heading(3, "POST /admin/v1/"+v.path)
			p.text(v.description)
			response := cmp.Or(list(sig.response), "`{}`")
			if named, ok := pointee(sig.response).(*types.Named); ok && named.Obj().Exported() {
				response = s.typeName(named)
			}
			p.list("Request: "+cmp.Or(list(sig.request), "no fields"), "Response: "+response)
		}
	}
	for _, path := range remaining {
		p.failf("%s has no description: add it to verbSections", path)
	}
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
