package setup

import (
	"cmp"
	"fmt"

	"go.yaml.in/yaml/v3"

	"minikv/gateway/auth/publicaccess"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/config"
	"minikv/proto/metapb"
)

// Examples of the expected form of a bucket's configuration, for error messages.
const (
	lifecycleForm = "rules such as {Expiration: {Days: 30}, Filter: {Prefix: tmp/}}, as `aws s3api put-bucket-lifecycle-configuration` takes them"
	corsForm      = "rules such as {AllowedOrigins: ['*'], AllowedMethods: [GET]}, as `aws s3api put-bucket-cors` takes them"
	retentionForm = "{Mode: GOVERNANCE, Days: 30}; Mode may be COMPLIANCE, and Years stand for Days"
	tagsForm      = "{NAME: VALUE}"
)

func (p *Plan) readBucket(f *file) func(*yaml.Node) {
	return func(at *yaml.Node) {
		x := Bucket{Documents: bucketconfig.Set{}, source: sourceSetup}
		var name, public string
		var versioned, locked bool
		if n := f.resolve(at); n.Kind == yaml.ScalarNode {
			name = n.Value
		} else {
			f.mapping(at, "bucket", fields{
				"name":          f.text(&name, "name"),
				"versioned":     f.boolean(&versioned, "versioned"),
				"locked":        f.boolean(&locked, "locked"),
				"anonymous":     f.text(&public, "anonymous"),
				"quota":         f.size(&x.QuotaBytes),
				"quota_objects": f.count(&x.QuotaObjects, "quota_objects"),
				"policy":        func(at *yaml.Node) { f.document(at, &x, "policy", []byte(f.json(at)), "a policy") },
				"tags":          func(at *yaml.Node) { f.document(at, &x, "tagging", f.tags(at), tagsForm) },
				"lifecycle": func(at *yaml.Node) {
					f.refuseEmpty(at)
					f.document(at, &x, "lifecycle", f.rules(at, "LifecycleConfiguration", "Rules"), lifecycleForm)
				},
				"cors": func(at *yaml.Node) {
					f.document(at, &x, "cors", f.rules(at, "CORSConfiguration", "CORSRules"), corsForm)
				},
				"retention": func(at *yaml.Node) { locked, x.Retention = true, f.retention(at) },
			})
		}
		b, err := config.ParseBucket(name)
		if err != nil {
			f.fail(at, "bucket %q; allowed: 3 to 63 lower-case letters, digits, hyphens and periods", name)
			return
		}
		b.Anonymous = cmp.Or(public, b.Anonymous)
		b.Locked = b.Locked || locked
		b.Versioned = b.Versioned || versioned || locked
		x.Bucket = b
		if err := p.add(x); err != nil {
			f.fail(at, "%s", err)
		}
	}
}

// add adds a bucket to the plan. It returns an error if the plan already has one of that name.
func (p *Plan) add(b Bucket) error {
	if p.hasBucket(b.Name) {
		return fmt.Errorf("bucket %q appears twice; allowed: each bucket once, in setup or, with options, in default-buckets", b.Name)
	}
	if b.Documents == nil {
		b.Documents = bucketconfig.Set{}
	}
	if b.Anonymous != "" {
		if b.Documents["policy"] != nil {
			return fmt.Errorf("bucket %q: both anonymous and policy are set; allowed: one of them", b.Name)
		}
		var err error
		if b.Public, err = publicaccess.ParseMode(b.Anonymous); err != nil {
			return fmt.Errorf("bucket %q: anonymous: %w", b.Name, err)
		}
	}
	for name, d := range b.Documents {
		if validator, ok := d.(bucketconfig.Choosy); ok {
			if err := validator.Suits(b.Name); err != nil {
				return fmt.Errorf("bucket %q: %s: %s", b.Name, name, s3.ErrorOf(err).Message)
			}
		}
	}
	p.Buckets = append(p.Buckets, b)
	return nil
}

// document parses a bucket configuration as if an S3 client had sent it, and adds it to b. A nil
// text means that the YAML had the wrong form.
func (f *file) document(at *yaml.Node, b *Bucket, name string, text []byte, form string) {
	if text == nil {
		f.refuse(at, name, form, nil)
		return
	}
	d, err := bucketconfig.TypeOf(name).Parse(text)
	switch {
	case err != nil:
		f.refuse(at, name, form, err)
	case d != nil:
		b.Documents[name] = d
	}
}

func (f *file) tags(at *yaml.Node) []byte {
	var tags []s3.Tag
	n := f.resolve(at)
	if n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		t := s3.Tag{Key: n.Content[i].Value}
		f.text(&t.Value, "tags")(n.Content[i+1])
		tags = append(tags, t)
	}
	return s3.AppendTagging(nil, tags)
}

// rules converts a list of lifecycle or CORS rules to XML. The list may also be wrapped in a
// mapping with the single key list. A lifecycle rule without Status is enabled, and one without
// Filter or Prefix applies to all objects. rules returns nil if the node is not a list of rules.
func (f *file) rules(at *yaml.Node, root, list string) []byte {
	v := f.value(at)
	if m, ok := v.(map[string]any); ok && len(m) == 1 {
		v = m[list]
	}
	all, ok := v.([]any)
	if !ok || !validXMLNames(v) {
		return nil
	}
	for _, rule := range all {
		r, ok := rule.(map[string]any)
		if !ok {
			return nil
		}
		if list != "Rules" {
			continue
		}
		if r["Status"] == nil {
			r["Status"] = "Enabled"
		}
		if r["Filter"] == nil && r["Prefix"] == nil {
			r["Filter"] = map[string]any{}
		}
	}
	return s3.AppendClose(appendXML(s3.AppendOpen(nil, root), list, all), root)
}

func (f *file) retention(at *yaml.Node) *metapb.LockDefault {
	v := f.value(at)
	if !validXMLNames(v) {
		v = nil
	}
	rule := map[string]any{"DefaultRetention": v}
	text := appendXML(nil, "ObjectLockConfiguration", map[string]any{"ObjectLockEnabled": "Enabled", "Rule": rule})
	d, err := s3.ParseBucketLock(text)
	if err != nil || d.Mode == 0 {
		f.refuse(at, "retention", retentionForm, nil)
		return nil
	}
	return &metapb.LockDefault{Mode: d.Mode, Days: d.Days, Years: d.Years}
}
