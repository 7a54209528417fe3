package identity

import (
	"slices"

	"minikv/gateway/auth/credcache"
	"minikv/proto/metapb"
)

// tagsMax is the maximum number of tags of an identity or a session.
const tagsMax = 50

// Tag is a key-value pair on a user, role, policy, provider or session.
type Tag struct{ Key, Value string }

func tagsOf(row *metapb.IdentityRow) []Tag {
	return each(row.Tags, func(p *metapb.Pair) Tag { return Tag{p.Name, p.Value} })
}

// checkTags validates the tags of a request. Keys that differ only in case count as duplicates,
// because a policy condition could otherwise check one value while the other is stored.
func checkTags(tags []Tag) error {
	if len(tags) > tagsMax {
		return errTooManyTags()
	}
	for i, t := range tags {
		switch {
		case t.Key == "" || len(t.Key) > 128*4 || len(t.Value) > 256*4:
			return fail(ValidationError, "A tag has a key of 1 to 128 characters and a value of at most 256.")
		case slices.ContainsFunc(tags[:i], func(u Tag) bool { return credcache.SameTagKey(t.Key, u.Key) }):
			return fail(InvalidInput, "Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		}
	}
	return nil
}

func errTooManyTags() error {
	return fail(LimitExceeded, "The number of tags has reached the maximum limit: %d", tagsMax)
}

// setTags adds tags to a row. A new tag replaces an existing tag with the same key, regardless of
// case.
func setTags(row *metapb.IdentityRow, tags []Tag) error {
	if err := checkTags(tags); err != nil {
		return err
	}
	for _, t := range tags {
		row.Tags = slices.DeleteFunc(row.Tags, func(p *metapb.Pair) bool { return p.Name != t.Key && credcache.SameTagKey(p.Name, t.Key) })
		row.Tags = setPair(row.Tags, t.Key, t.Value)
	}
	if len(row.Tags) > tagsMax {
		return errTooManyTags()
	}
	return nil
}

// hasTagKey reports whether keys contains the tag's key, regardless of case.
func hasTagKey(keys []string, tag *metapb.Pair) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return credcache.SameTagKey(key, tag.Name) })
}

// taggableKind is a kind of identity that can have tags, with the function that finds the identity
// that a request names.
type taggableKind struct {
	noun string
	find func(d *Draft, q *tagRequest) (*metapb.IdentityRow, error)
}

// tagRequest names the identity that a tag action refers to. It has no Tags or TagKeys field,
// because policy conditions read those fields: each action adds only the one that it uses.
type tagRequest struct {
	Holder
	PolicyArn, OpenIDConnectProviderArn string
}

var taggableKinds = []taggableKind{
	{"User", func(d *Draft, q *tagRequest) (*metapb.IdentityRow, error) { return d.find(users, q.UserName) }},
	{"Role", func(d *Draft, q *tagRequest) (*metapb.IdentityRow, error) { return d.find(roles, q.RoleName) }},
	{"Policy", func(d *Draft, q *tagRequest) (*metapb.IdentityRow, error) { return d.findOwnPolicy(q.PolicyArn) }},
	{"OpenIDConnectProvider", func(d *Draft, q *tagRequest) (*metapb.IdentityRow, error) {
		return d.findProvider(q.OpenIDConnectProviderArn)
	}},
}

func tagActions(k taggableKind) []Verb {
	return []Verb{
		newAction("Tag"+k.noun, func(d *Draft, q *struct {
			tagRequest
			Tags []Tag
		}) (any, error) {
			row, err := k.find(d, &q.tagRequest)
			if err != nil {
				return nil, err
			}
			if err := setTags(row, q.Tags); err != nil {
				return nil, err
			}
			d.Put(row)
			return nil, nil
		}),
		newAction("Untag"+k.noun, func(d *Draft, q *struct {
			tagRequest
			TagKeys []string
		}) (any, error) {
			row, err := k.find(d, &q.tagRequest)
			if err != nil {
				return nil, err
			}
			row.Tags = slices.DeleteFunc(row.Tags, func(p *metapb.Pair) bool { return hasTagKey(q.TagKeys, p) })
			d.Put(row)
			return nil, nil
		}),
		newAction("List"+k.noun+"Tags", func(d *Draft, q *struct {
			tagRequest
			Paging
		}) (any, error) {
			row, err := k.find(d, &q.tagRequest)
			if err != nil {
				return nil, err
			}
			tags, page, err := paginate(tagsOf(row), func(t Tag) string { return t.Key }, &q.Paging)
			return struct {
				Tags []Tag
				Page
			}{tags, page}, err
		}),
	}
}
