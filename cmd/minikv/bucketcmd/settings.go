// Package bucketcmd shows and changes the versioning, expiry and public access of a bucket for
// minikv bucket. It uses the S3 API, so it works for every user with the permissions.
//
// Begin reading at [Read] and [Change].
package bucketcmd

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"minikv/gateway/auth/publicaccess"
	"minikv/internal/client/s3client"
)

// Unknown stands for a setting that the caller may not read.
const Unknown = "unknown"

// The subresources of a bucket.
const (
	versioningName = "versioning"
	lifecycleName  = "lifecycle"
	policyName     = "policy"
	aclName        = "acl"
	blockName      = "publicAccessBlock"
	ownershipName  = "ownershipControls"
	paymentName    = "requestPayment"
)

// Settings describes a bucket.
type Settings struct {
	Bucket         string                `json:"bucket"`
	Versioning     string                `json:"versioning"` // off, enabled, suspended or unknown
	Expiry         []Expiry              `json:"expiry"`
	Public         []publicaccess.Access `json:"public"`
	LeadingSlashes string                `json:"leading_slashes"`
	Notes          []string              `json:"notes,omitempty"`
	// Unreadable lists the subresources that the caller may not read.
	Unreadable []string `json:"unreadable,omitempty"`

	texts  map[string][]byte // by subresource; nil if it is not set
	denied map[string]error  // by subresource
	// blockedBy names the setting that keeps a public policy from working, if there is one.
	blockedBy string
	// ignoresPublicACLs says that no object is public by its own ACL.
	ignoresPublicACLs bool
}

// Read describes a bucket, as far as the caller may read its settings. It fails if that is none.
func Read(ctx context.Context, b *s3client.Bucket) (*Settings, error) {
	s := &Settings{Bucket: b.Name, texts: map[string][]byte{}, denied: map[string]error{}}
	for _, name := range []string{versioningName, lifecycleName, policyName, aclName, blockName, ownershipName, paymentName} {
		switch text, err := readDocument(ctx, b, name); {
		case s3client.Code(err) == "AccessDenied":
			s.denied[name] = err
			s.Unreadable = append(s.Unreadable, name)
		case err != nil:
			return nil, err
		default:
			s.texts[name] = text
		}
	}
	if len(s.texts) == 0 {
		return nil, s.denied[versioningName]
	}
	s.LeadingSlashes = readSlashes(ctx, b)
	for _, describe := range []func() error{s.describeVersioning, s.describeExpiry, s.describePublic} {
		if err := describe(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// KnowsExpiry reports whether Expiry is complete.
func (s *Settings) KnowsExpiry() bool { return s.denied[lifecycleName] == nil }

// KnowsPublic reports whether Public is complete.
func (s *Settings) KnowsPublic() bool { return s.denied[policyName] == nil && s.denied[aclName] == nil }

func (s *Settings) describeVersioning() error {
	var document struct{ Status string }
	if s.denied[versioningName] != nil {
		document.Status = Unknown
	}
	err := decodeXML(s.texts[versioningName], &document)
	s.Versioning = cmp.Or(strings.ToLower(document.Status), "off")
	return err
}

func (s *Settings) describeExpiry() error {
	rules, err := parseRules(s.texts[lifecycleName])
	if err != nil {
		return err
	}
	s.Expiry = expiriesOf(rules)
	expiresVersions := slices.ContainsFunc(s.Expiry, func(e Expiry) bool { return e.Noncurrent })
	if s.Versioning == "enabled" && s.KnowsExpiry() && !expiresVersions {
		s.Notes = append(s.Notes, "replaced, deleted and expired objects stay as noncurrent versions; --expire-noncurrent limits that")
	}
	return nil
}
