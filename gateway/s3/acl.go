package s3

import (
	"net/http"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
)

const aclRoot = "AccessControlPolicy"

var (
	ownerFullControl = iam.Grant{Permission: iam.FullControl}
	allRead          = iam.Grant{Group: iam.AllUsers, Permission: iam.Read}
	allWrite         = iam.Grant{Group: iam.AllUsers, Permission: iam.Write}
)

// cannedACLs maps the name of each canned ACL to its grants. The private ACL has a nil list.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html#canned-acl
var cannedACLs = map[string][]iam.Grant{
	"private":                   nil,
	"public-read":               {ownerFullControl, allRead},
	"public-read-write":         {ownerFullControl, allRead, allWrite},
	"authenticated-read":        {ownerFullControl, {Group: iam.AuthenticatedUsers, Permission: iam.Read}},
	"log-delivery-write":        {ownerFullControl, {Group: iam.LogDelivery, Permission: iam.Write}, {Group: iam.LogDelivery, Permission: iam.ReadACP}},
	"bucket-owner-read":         {ownerFullControl, {Group: iam.BucketOwner, Permission: iam.Read}},
	"bucket-owner-full-control": {ownerFullControl, {Group: iam.BucketOwner, Permission: iam.FullControl}},
}

// ownersOnly reports whether a canned ACL grants access only to the object owner and the bucket
// owner.
func ownersOnly(grants []iam.Grant) bool { return grants == nil || grants[1].Group == iam.BucketOwner }

var groupURIs = map[iam.Group]string{
	iam.AllUsers:           "http://acs.amazonaws.com/groups/global/AllUsers",
	iam.AuthenticatedUsers: "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
	iam.LogDelivery:        "http://acs.amazonaws.com/groups/s3/LogDelivery",
}

var permissionNames = map[iam.Permission]string{
	iam.Read: "READ", iam.Write: "WRITE", iam.ReadACP: "READ_ACP", iam.WriteACP: "WRITE_ACP", iam.FullControl: "FULL_CONTROL",
}

// grantHeaders lists the x-amz-grant-* headers in the order in which their grants are stored.
var grantHeaders = []struct {
	name       string
	permission iam.Permission
}{
	{"X-Amz-Grant-Full-Control", iam.FullControl}, {"X-Amz-Grant-Read", iam.Read}, {"X-Amz-Grant-Write", iam.Write},
	{"X-Amz-Grant-Read-Acp", iam.ReadACP}, {"X-Amz-Grant-Write-Acp", iam.WriteACP},
}

// HasACL reports whether the headers specify an ACL, and whether that ACL only gives the bucket
// owner full control. Buckets with ACLs disabled accept such an ACL, too.
func HasACL(h http.Header, owner string) (given, ownerOnly bool) {
	var a iam.ACL
	for _, g := range grantHeaders {
		for _, v := range headerValues(h, g.name) {
			given = given || v != ""
			if appendGrants(&a, g.name, v, g.permission, owner, nil) != nil {
				return true, false
			}
		}
	}
	if given {
		return true, a.IsPrivate()
	}
	canned := headerValue(h, "X-Amz-Acl")
	return canned != "", canned == "bucket-owner-full-control"
}

// ACLOfHeader returns the ACL that the headers request for a bucket or an object. It returns nil if
// they request a private ACL or none. owner is the canonical ID of the bucket owner. The grants of
// an object name that owner by ID, because the object may have a different owner.
//
// It returns 400 InvalidRequest if the headers have both a canned ACL and grants, and
// InvalidArgument or UnresolvableGrantByEmailAddress for an unknown ACL or grantee.
func ACLOfHeader(h http.Header, bucket bool, owner string, accounts *iam.Directory) (*iam.ACL, error) {
	var a iam.ACL
	for _, g := range grantHeaders {
		for _, v := range headerValues(h, g.name) {
			if err := appendGrants(&a, g.name, v, g.permission, owner, accounts); err != nil {
				return nil, err
			}
		}
	}
	canned := strings.Trim(headerValue(h, "X-Amz-Acl"), " \t")
	grants, known := cannedACLs[canned]
	switch {
	case canned == "":
		if len(a.Grants) == 0 {
			return nil, nil
		}
		for i := range a.Grants {
			if g := &a.Grants[i]; !bucket && g.ID == "" && g.Group == 0 {
				g.ID = owner
			}
		}
		return normalizeACL(&a)
	case len(a.Grants) > 0:
		return nil, NewError(CodeInvalidRequest, "Specifying both Canned ACLs and Header Grants is not allowed")
	case canned == "aws-exec-read":
		return nil, NotImplementedHeader("x-amz-acl")
	case !known, canned == "log-delivery-write" && !bucket:
		return nil, InvalidArgument("x-amz-acl", canned, "")
	case grants == nil, bucket && ownersOnly(grants): // S3 ignores the canned ACLs bucket-owner-read and bucket-owner-full-control on a bucket.
		return nil, nil
	}
	return &iam.ACL{Grants: grants}, nil
}

// normalizeACL refuses an ACL with too many grants, and returns nil for the default, private ACL.
func normalizeACL(a *iam.ACL) (*iam.ACL, error) {
	if len(a.Grants) > object.GrantsMax {
		return nil, Errorf(CodeMalformedACLError, "An ACL has at most %d grants; this one has %d.", object.GrantsMax, len(a.Grants))
	}
	if a.IsPrivate() {
		return nil, nil
	}
	return a, nil
}

// appendGrants parses a list of grantees, such as id="...", uri=..., emailAddress="...", and adds a
// grant of permission p to a for each.
func appendGrants(a *iam.ACL, header, list string, p iam.Permission, owner string, accounts *iam.Directory) error {
	for rest := strings.Trim(list, " \t"); rest != ""; {
		kind, value, ok := strings.Cut(rest, "=")
		if !ok {
			return InvalidArgument(strings.ToLower(header), list, "Argument format not recognized")
		}
		if value = strings.TrimLeft(value, " \t"); strings.HasPrefix(value, `"`) {
			value, rest, ok = strings.Cut(value[1:], `"`)
			rest = strings.TrimLeft(rest, " \t")
			endsGrantee := rest == "" || rest[0] == ','
			if !ok || !endsGrantee {
				return InvalidArgument(strings.ToLower(header), list, "Argument format not recognized")
			}
			rest = strings.TrimPrefix(rest, ",")
		} else {
			value, rest, _ = strings.Cut(value, ",")
		}
		g, err := grantee(strings.Trim(kind, " \t"), strings.Trim(value, " \t"), owner, accounts)
		if err != nil {
			return err
		}
		g.Permission = p
		a.Grants = append(a.Grants, g)
		rest = strings.TrimLeft(rest, " \t")
	}
	return nil
}

// grantee resolves an ID, a group URI or an email address to a grant without a permission. If
// accounts is nil, it accepts any ID that is not empty.
func grantee(kind, value, owner string, accounts *iam.Directory) (iam.Grant, error) {
	switch strings.ToLower(kind) {
	case "id":
		switch {
		case value == owner:
			return iam.Grant{}, nil
		case value == "", accounts != nil && accounts.ByID(value) == nil:
			return iam.Grant{}, InvalidArgument("CanonicalUser/ID", value, "Invalid id")
		}
		return iam.Grant{ID: value}, nil
	case "uri":
		for group, uri := range groupURIs {
			if uri == value {
				return iam.Grant{Group: group}, nil
			}
		}
		return iam.Grant{}, InvalidArgument("Group/URI", value, "Invalid group uri")
	case "emailaddress":
		if accounts != nil {
			if who := accounts.ByEmail(value); who != nil {
				return grantee("id", who.CanonicalID, owner, accounts)
			}
		}
		return iam.Grant{}, NewError(CodeUnresolvableGrantByEmailAddress, "").With("EmailAddress", value)
	}
	return iam.Grant{}, InvalidArgument(kind, value, "Argument format not recognized")
}

// ParseACL parses the XML ACL of a bucket or object that belongs to owner. It returns nil for a
// private ACL. It returns 400 MalformedACLError for an invalid body, and 403 AccessDenied if the
// body names a different owner.
func ParseACL(body []byte, owner string, accounts *iam.Directory) (*iam.ACL, error) {
	var a iam.ACL
	listed := false
	err := ParseXML(body, aclRoot, func(x *XMLReader) error {
		return x.Children(func(name string) error {
			switch name {
			case "Owner":
				return x.Children(func(name string) error {
					s, err := x.Trimmed()
					if err == nil && name == "ID" && s != owner {
						err = NewError(CodeAccessDenied, "The owner of an object or a bucket can't be changed.")
					}
					return err
				})
			case "AccessControlList":
				listed = true
				return x.Children(func(name string) error {
					if name != "Grant" {
						return MalformedXML()
					}
					g, err := x.grant(owner, accounts)
					a.Grants = append(a.Grants, g)
					return err
				})
			}
			return MalformedXML()
		})
	})
	if err == nil && !listed {
		err = MalformedXML()
	}
	if e := ErrorOf(err); e != nil && e.Code == CodeMalformedXML {
		return nil, NewError(CodeMalformedACLError, e.Message)
	}
	if err != nil {
		return nil, err
	}
	return normalizeACL(&a)
}

func (x *XMLReader) grant(owner string, accounts *iam.Directory) (g iam.Grant, err error) {
	found := false
	var p iam.Permission
	err = x.Children(func(name string) error {
		if name == "Permission" {
			text, err := x.Trimmed()
			for permission, name := range permissionNames {
				if name == text {
					p = permission
				}
			}
			return err
		}
		if name != "Grantee" {
			return MalformedXML()
		}
		return x.Children(func(name string) error {
			s, err := x.Trimmed()
			switch {
			case err != nil || name == "DisplayName":
				return err
			case found, name != "ID" && name != "URI" && name != "EmailAddress":
				return MalformedXML()
			}
			found = true
			g, err = grantee(name, s, owner, accounts)
			return err
		})
	})
	if err == nil && (!found || p == 0) {
		err = MalformedXML()
	}
	g.Permission = p
	return g, err
}

// AppendACL appends the response body of GetBucketAcl or GetObjectAcl. nameOf returns the display
// name of an account.
func AppendACL(dst []byte, a *iam.ACL, owner string, nameOf func(id string) string) []byte {
	dst = AppendRoot(dst, aclRoot)
	dst = appendOwner(dst, "Owner", owner, nameOf(owner))
	dst = append(dst, "<AccessControlList>"...)
	grants := []iam.Grant{ownerFullControl}
	if a != nil {
		grants = a.Grants
	}
	for _, g := range grants {
		dst = append(dst, `<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="`...)
		if g.Group != 0 {
			dst = append(dst, `Group">`...)
			dst = AppendElement(dst, "URI", groupURIs[g.Group])
		} else {
			id := g.ID
			if id == "" {
				id = owner
			}
			dst = append(dst, `CanonicalUser">`...)
			dst = AppendElement(dst, "ID", id)
			dst = AppendElement(dst, "DisplayName", nameOf(id))
		}
		dst = append(dst, "</Grantee>"...)
		dst = AppendElement(dst, "Permission", permissionNames[g.Permission])
		dst = append(dst, "</Grant>"...)
	}
	return append(dst, "</AccessControlList></AccessControlPolicy>"...)
}
