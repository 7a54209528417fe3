// Package publicaccess describes and edits what a bucket policy allows to everybody, for minikv
// bucket, mc anonymous and the setup file. Begin reading at [Grants].
package publicaccess

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"minikv/internal/wildcard"
)

// These are the actions that "mc anonymous set" grants. MinIO's mc writes the same statements.
const (
	getObject    = "s3:GetObject"
	putObject    = "s3:PutObject"
	deleteObject = "s3:DeleteObject"
	getLocation  = "s3:GetBucketLocation"
	listBucket   = "s3:ListBucket"
	listUploads  = "s3:ListBucketMultipartUploads"
)

// statement is a statement of a bucket policy. Elements that are not edited keep their values.
type statement map[string]any

// stringList returns the values of a policy element that is a string or a list of strings.
func stringList(element any) []string {
	switch v := element.(type) {
	case string:
		return []string{v}
	case []string:
		return slices.Clone(v)
	case []any:
		var all []string
		for _, one := range v {
			all = append(all, stringList(one)...)
		}
		return all
	}
	return nil
}

// public reports whether the statement allows something to anonymous users.
func (s statement) public() bool { return s["Effect"] == "Allow" && s.namesEverybody() }

func (s statement) namesEverybody() bool {
	principal := s["Principal"]
	if byKind, ok := principal.(map[string]any); ok {
		principal = byKind["AWS"]
	}
	return slices.Contains(stringList(principal), "*") || s["NotPrincipal"] != nil
}

// editable reports whether the statement allows anonymous access and uses Principal, Action and
// Resource rather than their negated forms.
func (s statement) editable() bool {
	return s.public() && s["NotPrincipal"] == nil && s["Action"] != nil && s["Resource"] != nil
}

func (s statement) conditional() bool {
	c, _ := s["Condition"].(map[string]any)
	return len(c) > 0
}

func (s statement) allows(action string) bool {
	matches := func(pattern string) bool { return wildcard.Match(strings.ToLower(pattern), strings.ToLower(action)) }
	return slices.ContainsFunc(stringList(s["Action"]), matches)
}

func (s statement) hasResource(resource string) bool {
	return slices.Contains(stringList(s["Resource"]), resource)
}

// prefixes returns the operator and values of a condition that tests s3:prefix and nothing else.
func (s statement) prefixes() (operator string, values []string) {
	c, _ := s["Condition"].(map[string]any)
	for _, operator := range []string{"StringEquals", "StringLike"} {
		if keys, _ := c[operator].(map[string]any); len(c) == 1 && len(keys) == 1 && keys["s3:prefix"] != nil {
			return operator, stringList(keys["s3:prefix"])
		}
	}
	return "", nil
}

func prefixCondition(operator string, values []string) map[string]any {
	return map[string]any{operator: map[string]any{"s3:prefix": values}}
}

func without(all []string, unwanted ...string) []string {
	return slices.DeleteFunc(all, func(s string) bool { return slices.Contains(unwanted, s) })
}

// Grants is a parsed bucket policy, with methods that edit the anonymous access to one prefix.
type Grants struct {
	bucket, objects string // the ARNs of the bucket, and of the objects below the prefix
	prefix          string
	document        map[string]any
	statements      []statement
}

// Parse parses a bucket's policy, which may be empty.
func Parse(bucket, prefix, text string) (*Grants, error) {
	g := &Grants{bucket: "arn:aws:s3:::" + bucket, prefix: prefix, document: map[string]any{"Version": "2012-10-17"}}
	g.objects = g.bucket + "/" + prefix + "*"
	if text == "" {
		return g, nil
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&g.document); err != nil {
		return nil, err
	}
	list, ok := g.document["Statement"].([]any)
	if !ok {
		list = []any{g.document["Statement"]}
	}
	for _, one := range list {
		if s, ok := one.(map[string]any); ok {
			g.statements = append(g.statements, s)
		}
	}
	return g, nil
}

// Mode returns what the policy grants without a condition, for exactly the prefix. Only a whole
// bucket can have List.
func (g *Grants) Mode() Mode {
	onObjects := func(action string) bool {
		return g.find(func(s statement) bool { return !s.conditional() && s.hasResource(g.objects) && s.allows(action) }) != nil
	}
	return Mode{
		Download: onObjects(getObject), List: g.allowsOnBucket(listBucket),
		Upload: onObjects(putObject), Delete: onObjects(deleteObject),
	}
}

// Set replaces the grants for the prefix, and returns the policy, or "" if no statement is left.
func (g *Grants) Set(m Mode) (string, error) {
	g.revoke()
	if !m.IsOff() {
		g.grant(m)
	}
	if len(g.statements) == 0 {
		return "", nil
	}
	g.document["Statement"] = g.statements
	b, err := json.Marshal(g.document)
	return string(b), err
}

// revoke removes the grants for exactly this prefix, and the grants on the bucket that no other
// prefix needs. It keeps statements with other conditions or wider patterns, which StillPublic
// reports.
func (g *Grants) revoke() {
	g.edit(func(s statement) []statement {
		operator, values := s.prefixes()
		switch {
		case operator != "" && s.hasResource(g.bucket):
			if values = without(values, g.prefix, g.prefix+"*"); len(values) == 0 {
				return nil
			}
			s["Condition"] = prefixCondition(operator, values)
		case !s.conditional() && s.hasResource(g.objects):
			return g.withoutResource(s, g.objects)
		}
		return []statement{s}
	})
	var unneeded []string
	if g.prefix == "" {
		unneeded = append(unneeded, listBucket)
	}
	if !g.anyObjectGrant(putObject) || !g.anyObjectGrant(deleteObject) {
		unneeded = append(unneeded, listUploads)
	}
	if !slices.ContainsFunc([]string{getObject, putObject, deleteObject}, g.anyObjectGrant) {
		unneeded = append(unneeded, getLocation)
	}
	g.edit(func(s statement) []statement {
		if s.conditional() || !s.hasResource(g.bucket) || !slices.ContainsFunc(unneeded, s.allows) {
			return []statement{s}
		}
		// Split the statement: its other resources keep their grants, and the bucket keeps only the
		// actions that are still needed.
		all := g.withoutResource(maps.Clone(s), g.bucket)
		onBucket := slices.DeleteFunc(stringList(s["Action"]), func(action string) bool {
			coversRevokedListing := g.prefix == "" && wildcard.Match(action, listBucket)
			return !isBucketAction(action) || slices.Contains(unneeded, action) || coversRevokedListing
		})
		if len(onBucket) == 0 {
			return all
		}
		if len(all) > 0 {
			delete(s, "Sid") // A Sid must be unique within the policy.
		}
		s["Action"], s["Resource"] = onBucket, []string{g.bucket}
		return append(all, s)
	})
}

// edit replaces each editable statement with the statements that change returns for it.
func (g *Grants) edit(change func(statement) []statement) {
	var all []statement
	for _, s := range g.statements {
		if s.editable() {
			all = append(all, change(s)...)
		} else {
			all = append(all, s)
		}
	}
	g.statements = all
}

// isBucketAction reports whether an action can apply to a bucket. It assumes that any action with a
// wildcard can.
func isBucketAction(action string) bool {
	return strings.Contains(action, "*") || strings.Contains(strings.ToLower(action), "bucket")
}

// withoutResource removes a resource from a statement. It also removes the actions that apply to
// none of the remaining resources, because S3 refuses a statement with such actions. It returns nil
// if nothing remains.
func (g *Grants) withoutResource(s statement, resource string) []statement {
	resources := without(stringList(s["Resource"]), resource)
	onObjects := slices.ContainsFunc(resources, func(r string) bool { return r != g.bucket })
	onBucket := slices.ContainsFunc(resources, func(r string) bool { return wildcard.Match(r, g.bucket) })
	actions := slices.DeleteFunc(stringList(s["Action"]), func(action string) bool {
		if isBucketAction(action) {
			return !onBucket && !strings.Contains(action, "*")
		}
		return !onObjects
	})
	if len(resources) == 0 || len(actions) == 0 {
		return nil
	}
	s["Action"], s["Resource"] = actions, resources
	return []statement{s}
}

func (g *Grants) anyObjectGrant(action string) bool {
	return slices.ContainsFunc(g.statements, func(s statement) bool {
		return s.editable() && s.allows(action) && len(without(stringList(s["Resource"]), g.bucket)) > 0
	})
}

// grant adds the statements of a mode.
func (g *Grants) grant(m Mode) {
	onBucket, onObjects := []string{getLocation}, m.objectActions()
	if m.List && g.prefix == "" {
		onBucket = append(onBucket, listBucket)
	}
	if m.listsUploads() {
		onBucket = append(onBucket, listUploads)
	}
	if onBucket = slices.DeleteFunc(onBucket, g.allowsOnBucket); len(onBucket) > 0 {
		if s := g.find(func(s statement) bool {
			return !s.conditional() && slices.Equal(stringList(s["Resource"]), []string{g.bucket})
		}); s != nil {
			s["Action"] = slices.Sorted(slices.Values(append(stringList(s["Action"]), onBucket...)))
		} else {
			g.add(onBucket, g.bucket)
		}
	}
	if m.List && g.prefix != "" {
		s := g.find(func(s statement) bool {
			operator, _ := s.prefixes()
			return operator == "StringEquals" && s.hasResource(g.bucket) && slices.Equal(stringList(s["Action"]), []string{listBucket})
		})
		if s == nil {
			s = g.add([]string{listBucket}, g.bucket)
		}
		_, values := s.prefixes()
		s["Condition"] = prefixCondition("StringEquals", append(values, g.prefix))
	}
	if len(onObjects) == 0 {
		return
	}
	if s := g.find(func(s statement) bool { return !s.conditional() && slices.Equal(stringList(s["Action"]), onObjects) }); s != nil {
		s["Resource"] = append(stringList(s["Resource"]), g.objects)
	} else {
		g.add(onObjects, g.objects)
	}
}

// find returns the first editable statement that matches, or nil.
func (g *Grants) find(match func(statement) bool) statement {
	for _, s := range g.statements {
		if s.editable() && match(s) {
			return s
		}
	}
	return nil
}

func (g *Grants) add(actions []string, resource string) statement {
	s := statement{"Effect": "Allow", "Principal": map[string]any{"AWS": []string{"*"}}, "Action": actions, "Resource": []string{resource}}
	g.statements = append(g.statements, s)
	return s
}

func (g *Grants) allowsOnBucket(action string) bool {
	return g.find(func(s statement) bool { return !s.conditional() && s.hasResource(g.bucket) && s.allows(action) }) != nil
}

// StillPublic returns the resources through which anonymous users may reach objects below the
// prefix. It ignores conditions and Deny statements, so it may have false positives but no false
// negatives.
func (g *Grants) StillPublic() []string {
	var open []string
	start := g.bucket + "/" + g.prefix
	mayReachObjects := func(action string) bool { return !strings.Contains(strings.ToLower(action), "bucket") }
	for _, s := range g.statements {
		if !s.public() {
			continue
		}
		if s["Action"] != nil && !slices.ContainsFunc(stringList(s["Action"]), mayReachObjects) {
			continue
		}
		if s["NotResource"] != nil && !slices.Contains(stringList(s["NotResource"]), g.objects) {
			open = append(open, "a statement with NotResource")
		}
		for _, resource := range stringList(s["Resource"]) {
			fixed := resource
			if i := strings.IndexAny(resource, "*?$"); i >= 0 {
				fixed = resource[:i]
			}
			belowPrefix := strings.HasPrefix(fixed, strings.TrimRight(start, "*"))
			widerPattern := fixed != resource && strings.HasPrefix(start, fixed)
			if belowPrefix || widerPattern {
				open = append(open, "`"+resource+"`")
			}
		}
	}
	return open
}

// Permission returns the word that `anonymous get` prints. As in MinIO's mc, the most specific
// resource decides, and a policy that `anonymous set` would not write is "custom".
func (g *Grants) Permission() string {
	var read, write bool
	best := ""
	for _, s := range g.statements {
		if !s.editable() || s.conditional() {
			continue
		}
		for _, resource := range stringList(s["Resource"]) {
			if !wildcard.Match(resource, g.objects) || len(resource) < len(best) {
				continue
			}
			if len(resource) > len(best) {
				// A longer resource is more specific, and overrides the shorter ones.
				best = resource
				read, write = false, false
			}
			read = read || s.allows(getObject)
			write = write || s.allows(putObject)
		}
	}
	// "download" also requires the permission to list the bucket or this prefix.
	listsPrefix := func(s statement) bool {
		_, values := s.prefixes()
		return s.allows(listBucket) && (slices.Contains(values, g.prefix) || slices.Contains(values, g.prefix+"*"))
	}
	read = read && (g.allowsOnBucket(listBucket) || g.find(listsPrefix) != nil)
	switch {
	case read && write:
		return "public"
	case read:
		return "download"
	case write:
		return "upload"
	case len(g.statements) > 0:
		return "custom"
	}
	return "private"
}
