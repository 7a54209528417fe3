package main

import "go/types"

const adminConventions = "The admin API is served on the REST port (5000) of every node, and the `minikv` command is a " +
	"client of it. Each operation is a `POST` to `/admin/v1/NAME` with a JSON object as the request body, which may be " +
	"empty if no field is needed. Queries of the store also take `GET`. Authenticate with AWS Signature Version 4 " +
	"for the service `s3`, or with HTTP Basic, which requires TLS except on loopback.\n\n" +
	"A successful operation returns 200 and a JSON object, from which empty fields may be omitted. A " +
	"failure returns an HTTP error status and `{\"code\": ..., \"message\": ..., \"request_id\": ...}`. " +
	"Sizes are in bytes. A timestamp is an RFC 3339 string. Later versions may add response fields. " +
	"A request with an unknown field is refused with 400. Fields without a description have the same meaning as in " +
	"AWS's IAM, STS and KMS APIs."

func adminPage(p *page) {
	src, err := loadSource()
	if err != nil {
		p.failf("%w", err)
		return
	}
	s := &schema{src, map[string]*types.Named{}}
	p.heading(1, "Admin API")
	p.text("[openapi.yaml](openapi.yaml) has the fields and the full description of each operation, for readers and " +
		"for generators of clients.")
	p.text(adminConventions)
	p.block("sh", `curl -u "$MINIKV_ROOT_USER:$MINIKV_ROOT_PASSWORD" -d '{"UserName": "ann"}' \
  http://127.0.0.1:5000/admin/v1/iam/CreateUser`)
	for _, group := range s.endpointGroups(p) {
		p.heading(2, group.title)
		if group.intro != "" {
			p.text(group.intro)
		}
		var lines []string
		for _, e := range group.endpoints {
			name := code(e.path)
			if e.right != "" {
				name += " (" + code(e.right) + ")"
			}
			lines = append(lines, name+": "+e.summary())
		}
		p.list(lines...)
	}
}
