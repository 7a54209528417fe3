package bucketcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/auth/publicaccess"
	"minikv/gateway/bucketconfig"
	"minikv/internal/client/s3client"
)

// Change is a request to change some settings of a bucket. Call Check, then Apply, then Unmet.
type Change struct {
	Versioning *bool
	Expiry     []Expiry // with Prefix, Noncurrent and Days; 0 days remove the expiry
	Public     *publicaccess.Mode
	Prefix     string // the keys that Public applies to
}

// subresources lists what c changes, in the order of the changes. Versioning comes first, because
// it protects data from the other two.
func (c *Change) subresources() (names []string) {
	if c.Versioning != nil {
		names = append(names, versioningName)
	}
	if len(c.Expiry) > 0 {
		names = append(names, lifecycleName)
	}
	if c.Public != nil {
		names = append(names, policyName)
	}
	return names
}

// IsEmpty reports whether c changes nothing.
func (c *Change) IsEmpty() bool { return len(c.subresources()) == 0 }

// Check returns an error if the change is known to fail or to have no effect.
func (c *Change) Check(now *Settings) error {
	for _, name := range c.subresources() {
		if err := now.denied[name]; err != nil {
			return fmt.Errorf("reading the %s: %w", name, err)
		}
	}
	opens := c.Public != nil && !c.Public.IsOff()
	if opens && now.blockedBy != "" {
		return fmt.Errorf("%s keeps the bucket from being public; turn it off first, with an S3 client", now.blockedBy)
	}
	return nil
}

// Consequences returns the losses to which the user must consent, as sentences.
func (c *Change) Consequences(ctx context.Context, b *s3client.Bucket, now *Settings) (all []string, _ error) {
	for _, e := range c.Expiry {
		expiresAsSoon := func(old Expiry) bool {
			sparesMore := old.Keep > 0 && old.Prefix != e.Prefix
			return old.covers(e) && old.Date == "" && old.Days <= e.Days && !sparesMore
		}
		if e.Days == 0 || slices.ContainsFunc(now.Expiry, expiresAsSoon) {
			continue
		}
		warning, err := e.warning(ctx, b)
		if err != nil {
			return nil, err
		}
		if warning != "" {
			all = append(all, warning)
		}
	}
	if c.Public != nil && c.Public.Upload {
		all = append(all, fmt.Sprintf("Everybody will be able to upload and overwrite objects in %s/%s.", b.Name, c.Prefix))
	}
	if c.Public != nil && c.Public.Delete {
		all = append(all, fmt.Sprintf("Everybody will be able to delete objects in %s/%s.", b.Name, c.Prefix))
	}
	return all, nil
}

// Apply makes the changes one by one. An error names those that were made.
func (c *Change) Apply(ctx context.Context, b *s3client.Bucket, now *Settings) error {
	names := c.subresources()
	for i, name := range names {
		switch err := c.apply(ctx, b, now, name); {
		case err != nil && i > 0:
			return fmt.Errorf("set only the %s, but not the %s: %w", strings.Join(names[:i], " and "), name, err)
		case err != nil:
			return fmt.Errorf("setting the %s: %w", name, err)
		}
	}
	if !c.closes() || c.Prefix != "" || now.ignoresPublicACLs {
		return nil
	}
	// For a caller who may not do this, Unmet checks the objects.
	if err := ignorePublicACLs(ctx, b); err != nil && s3client.Code(err) != "AccessDenied" {
		return fmt.Errorf("set the policy, but objects can still be public by their ACLs: %w", err)
	}
	return nil
}

// closes reports whether c turns public access off.
func (c *Change) closes() bool { return c.Public != nil && c.Public.IsOff() }

func (c *Change) apply(ctx context.Context, b *s3client.Bucket, now *Settings, name string) error {
	switch name {
	case lifecycleName:
		return editDocument(ctx, b, name, c.editRules)
	case policyName:
		return editDocument(ctx, b, name, func(old []byte, _ http.Header) ([]byte, error) { return c.editPolicy(b.Name, old) })
	}
	status := "Suspended"
	if *c.Versioning {
		status = "Enabled"
	} else if now.Versioning == "off" { // A suspended bucket can never return to off.
		return nil
	}
	text := "<VersioningConfiguration><Status>" + status + "</Status></VersioningConfiguration>"
	return writeDocument(ctx, b, name, []byte(text), nil)
}

func (c *Change) editRules(old []byte, h http.Header) ([]byte, error) {
	rules, err := parseRules(old)
	if err != nil {
		return nil, err
	}
	for _, e := range c.Expiry {
		e.setIn(rules)
	}
	if len(rules.Rules) == 0 {
		return nil, nil
	}
	document := bucketconfig.Lifecycle{Rules: rules}
	if rules.Smallest != "" {
		h.Set(document.Header())
	}
	return document.AppendXML(nil), nil
}

func (c *Change) editPolicy(bucket string, old []byte) ([]byte, error) {
	grants, err := publicaccess.Parse(bucket, c.Prefix, string(old))
	if err != nil {
		return nil, err
	}
	text, err := grants.Set(*c.Public)
	return []byte(text), err
}

// Unmet lists the other rules, statements and ACLs that defeat the change after it was applied.
func (c *Change) Unmet(ctx context.Context, b *s3client.Bucket, after *Settings) (all []string) {
	for _, other := range after.Expiry {
		if slices.ContainsFunc(c.Expiry, other.defeats) {
			all = append(all, "expiry of "+other.String())
		}
	}
	if c.Public == nil {
		return all
	}
	wanted := c.Public.Words()
	for _, a := range after.Public {
		if a.Reaches(c.Prefix) && slices.ContainsFunc(a.Actions, func(action string) bool { return !slices.Contains(wanted, action) }) {
			all = append(all, "public access to "+a.String())
		}
	}
	if !c.closes() || after.ignoresPublicACLs {
		return all
	}
	switch err := checkObjectACLs(ctx, b, c.Prefix); {
	case errors.As(err, new(publicObjectError)):
		all = append(all, err.Error())
	case err != nil:
		all = append(all, "any public ACLs of objects, which cannot be read: "+err.Error())
	}
	return all
}
