package identity

import (
	"reflect"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/internal/policy"
)

// conditionValues returns the values of a policy condition key for the current action. It handles
// the keys that depend on the action's parameters or resource, and passes the others to Ask.Facts.
func (d *Draft) conditionValues(key string) []string {
	if key == "aws:tagkeys" {
		return d.tagKeys()
	}
	name, one := strings.CutPrefix(key, "aws:requesttag/")
	for _, of := range []string{"aws:resourcetag/", "iam:resourcetag/"} {
		if tag, ok := strings.CutPrefix(key, of); ok {
			return d.resourceTag(tag)
		}
	}
	switch {
	case key == "iam:policyarn":
		return d.attachmentARN
	case key == "aws:resourceaccount":
		if of := d.dir.settings.ByID(d.resource.GetAccount()); of != nil { // the resource may be a role of another account
			return []string{of.AccountID}
		}
		return []string{d.ask.Who.AccountID}
	case !one:
		if d.ask.Facts == nil {
			return nil
		}
		return d.ask.Facts(key)
	}
	for _, t := range requestList[Tag](d, "Tags") {
		if credcache.SameTagKey(t.Key, name) {
			return []string{t.Value} // checkTags rejects duplicate keys
		}
	}
	return nil
}

// tagKeys returns the keys of the tags that the request sets or removes, for aws:TagKeys.
func (d *Draft) tagKeys() []string {
	keys := append(each(requestList[Tag](d, "Tags"), func(t Tag) string { return t.Key }), requestList[string](d, "TagKeys")...)
	if len(keys) == 0 {
		return nil
	}
	// Tag keys ignore case, so add the stored spelling of each existing tag that the request changes.
	for _, t := range d.resource.GetTags() {
		if hasTagKey(keys, t) && !slices.Contains(keys, t.Name) {
			keys = append(keys, t.Name)
		}
	}
	return keys
}

// resourceTag returns the value of the named tag on the resource that is being authorized.
func (d *Draft) resourceTag(name string) (values []string) {
	for _, t := range d.resource.GetTags() {
		values = policy.AppendTag(values, name, t.Name, t.Value)
	}
	return values
}

// requestList returns the slice in the named field of the request struct, or nil if there is no
// such field. It works for every action, because all actions name their tag fields Tags and
// TagKeys.
func requestList[T any](d *Draft, field string) []T {
	q := reflect.Indirect(reflect.ValueOf(d.request))
	if q.Kind() != reflect.Struct {
		return nil
	}
	if f := q.FieldByName(field); f.IsValid() {
		list, _ := f.Interface().([]T)
		return list
	}
	return nil
}
