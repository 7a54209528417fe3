package identity

// This file has what a role's session passes on when it assumes another role: its transitive tags
// and its source identity.

import (
	"maps"
	"slices"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
)

const sourceIdentityKey = "aws:sourceidentity"

// inherit validates the request's transitive keys and source identity, and adds those of the
// caller's session to it. The next role's trust policy then judges them as if they had been sent.
func (q *assumeRequest) inherit(caller *iam.Rights) error {
	for _, key := range q.TransitiveTagKeys {
		if q.tag(key) == nil {
			return fail(ValidationError, "The transitive tag key %q is not the key of one of the request's tags.", key)
		}
	}
	if q.SourceIdentity != "" && !sessionName.MatchString(q.SourceIdentity) {
		return fail(ValidationError, `Value at 'sourceIdentity' must have 2 to 64 characters of [\w+=,.@-].`)
	}
	if caller == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(caller.TransitiveTags)) {
		if q.tag(key) != nil {
			return fail(ValidationError, "The tag %q cannot be set, because the session inherits it as a transitive tag.", key)
		}
		q.Tags = append(q.Tags, Tag{Key: key, Value: caller.TransitiveTags[key]})
		q.TransitiveTagKeys = append(q.TransitiveTagKeys, key)
	}
	for _, inherited := range caller.Said[sourceIdentityKey] {
		if q.SourceIdentity != "" && q.SourceIdentity != inherited {
			return fail(ValidationError, "The source identity of the session is %q, and cannot be changed.", inherited)
		}
		q.SourceIdentity = inherited
	}
	return checkTags(q.Tags)
}

// tag returns the request's tag with a key, or nil.
func (q *assumeRequest) tag(key string) *Tag {
	i := slices.IndexFunc(q.Tags, func(t Tag) bool { return credcache.SameTagKey(t.Key, key) })
	if i < 0 {
		return nil
	}
	return &q.Tags[i]
}

// describe gives a new session the request's tags and source identity.
func (q *assumeRequest) describe(s *credcache.Session) {
	for _, t := range q.Tags {
		if s.Tags == nil {
			s.Tags = make(map[string]string)
		}
		s.Tags[t.Key] = t.Value
	}
	for _, key := range q.TransitiveTagKeys {
		s.Transitive = append(s.Transitive, q.tag(key).Key)
	}
	if q.SourceIdentity != "" { // Only AssumeRole has it, so the session has no claims.
		s.Said = map[string][]string{sourceIdentityKey: {q.SourceIdentity}}
	}
}
