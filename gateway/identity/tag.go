package identity

import (
	"slices"

	"minikv/gateway/callers"
	"minikv/proto/metapb"
)

// tagsMax is how many tags one has at most.
const tagsMax = 50

// Tag of an identity.
type Tag struct{ Key, Value string }

func tagsOf(row *metapb.IdentityRow) []Tag {
	return each(row.Tags, func(p *metapb.Pair) Tag { return Tag{p.Name, p.Value} })
}

// checkTags validates the tags of a request. Keys that differ only in case are duplicates: a
// condition would see one value while the other one is used.
func checkTags(tags []Tag) error {
	if len(tags) > tagsMax {
		return errTooManyTags()
	}
	for i, t := range tags {
		switch {
		case t.Key == "" || len(t.Key) > 128*4 || len(t.Value) > 256*4:
			return fail(ValidationError, "A tag has a key of 1 to 128 characters and a value of at most 256.")
		case slices.ContainsFunc(tags[:i], func(u Tag) bool { return callers.SameTagKey(t.Key, u.Key) }):
			return fail(InvalidInput, "Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		}
	}
	return nil
}

func errTooManyTags() error {
	return fail(LimitExceeded, "The number of tags has reached the maximum limit: %d", tagsMax)
}

// setTags adds tags. Each replaces the tag that has its key, in any case.
func setTags(row *metapb.IdentityRow, tags []Tag) error {
	if err := checkTags(tags); err != nil {
		return err
	}
	for _, t := range tags {
		row.Tags = slices.DeleteFunc(row.Tags, func(p *metapb.Pair) bool { return p.Name != t.Key && callers.SameTagKey(p.Name, t.Key) })
		row.Tags = setPair(row.Tags, t.Key, t.Value)
	}
	if len(row.Tags) > tagsMax {
		return errTooManyTags()
	}
	return nil
}

// hasTagKey reports whether one of the keys names a tag.
func hasTagKey(keys []string, tag *metapb.Pair) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return callers.SameTagKey(key, tag.Name) })
}

// taggableKind is what has tags, and how requests name it.
type taggableKind struct {
	noun string
	find func(d *Draft, q *tagRequest) (*metapb.IdentityRow, error)
}

// tagRequest names what has the tags. Each verb adds only the list that it uses, since conditions
// see the Tags and TagKeys of a request.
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
			if err == nil {
				err = setTags(row, q.Tags)
			}
			if err != nil {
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
