package identity

import (
	"reflect"
	"slices"
	"strings"

	"minikv/gateway/callers"
	"minikv/gateway/iam/policy"
)

// conditionValues gives what the request has for a condition key: here what the verb's own text
// says.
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
		if of := d.dir.settings.ByID(d.resource.GetAccount()); of != nil { // a role may be another's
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
		if callers.SameTagKey(t.Key, name) {
			return []string{t.Value} // checkTags refuses a second one
		}
	}
	return nil
}

// tagKeys are the keys of the tags that a request sets or removes.
func (d *Draft) tagKeys() []string {
	keys := append(each(requestList[Tag](d, "Tags"), func(t Tag) string { return t.Key }), requestList[string](d, "TagKeys")...)
	if len(keys) == 0 {
		return nil
	}
	for _, t := range d.resource.GetTags() { // a key in another case changes this tag, too
		if hasTagKey(keys, t) && !slices.Contains(keys, t.Name) {
			keys = append(keys, t.Name)
		}
	}
	return keys
}

// resourceTag is one of what is judged.
func (d *Draft) resourceTag(name string) (values []string) {
	for _, t := range d.resource.GetTags() {
		values = policy.AppendTag(values, name, t.Name, t.Value)
	}
	return values
}

// requestList is a list of the request's struct: all verbs have the same names for their tags.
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
