package s3

import (
	"net/http"
	"slices"

	"minikv/gateway/auth/iam"
)

// ACLHeader returns the request headers that set the ACL a. It uses x-amz-acl for a canned ACL, and
// otherwise x-amz-grant-* headers for all grantees except the owner. A private (nil) ACL needs no
// headers.
func ACLHeader(a *iam.ACL) http.Header {
	h := http.Header{}
	if a == nil {
		return h
	}
	for name, grants := range cannedACLs {
		if grants != nil && slices.Equal(a.Grants, grants) {
			h.Set("X-Amz-Acl", name)
			return h
		}
	}
	for _, header := range grantHeaders {
		for _, g := range a.Grants {
			grantee := "id=" + g.ID
			if g.Group != 0 {
				grantee = "uri=" + groupURIs[g.Group]
			}
			toOwner := g.ID == "" && g.Group == 0
			if g.Permission != header.permission || toOwner {
				continue
			}
			if others := h.Get(header.name); others != "" {
				grantee = others + "," + grantee
			}
			h.Set(header.name, grantee)
		}
	}
	return h
}
