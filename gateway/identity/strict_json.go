package identity

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// ignoredParameters has the parameters of AWS that change no response here, by their verbs; "": of
// any.
var ignoredParameters = map[string]string{
	"": "MinimumSessionTokenSize ProviderId ResourceHandlingOption ContextEntries.member.1.ContextKeyType",

	"ListPolicyVersions":      "Marker MaxItems", // there are at most five
	"SimulatePrincipalPolicy": "Marker MaxItems", // all come at once

	"ListAccountAliases":             "Marker MaxItems", // and these lists are always empty
	"ListInstanceProfilesForRole":    "Marker MaxItems",
	"ListMFADevices":                 "Marker MaxItems",
	"ListSSHPublicKeys":              "Marker MaxItems",
	"ListServiceSpecificCredentials": "Marker MaxItems AllUsers ServiceName",
	"ListSigningCertificates":        "Marker MaxItems",
	"ListVirtualMFADevices":          "Marker MaxItems AssignmentStatus",
}

// FillStrictJSON is FillJSON that refuses a field which the verb does not have. Otherwise, a
// misspelled restriction would yield credentials without it.
func FillStrictJSON(action string, text []byte, into any) error {
	if err := FillJSON(text, into); err != nil || len(text) == 0 {
		return err
	}
	var sent any
	if err := json.Unmarshal(text, &sent); err != nil {
		return fail(ValidationError, "Cannot read the request: %s", err)
	}
	return checkFields(action, "", sent, reflect.TypeOf(into).Elem())
}

// checkFields compares the JSON value at a path with its type. Like encoding/json, it ignores case.
func checkFields(action, path string, sent any, t reflect.Type) error {
	if list, ok := sent.([]any); ok && t.Kind() == reflect.Slice {
		for i, entry := range list {
			if err := checkFields(action, fmt.Sprintf("%s[%d]", path, i), entry, t.Elem()); err != nil {
				return err
			}
		}
	}
	values, ok := sent.(map[string]any)
	if !ok || t.Kind() != reflect.Struct {
		return nil
	}
	known := slices.DeleteFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return f.Anonymous || !f.IsExported() })
	for _, name := range slices.Sorted(maps.Keys(values)) {
		at := strings.TrimPrefix(path+"."+name, ".")
		switch i := slices.IndexFunc(known, func(f reflect.StructField) bool { return strings.EqualFold(jsonName(f), name) }); {
		case i < 0 && !isIgnoredParameter(action, name):
			known = slices.DeleteFunc(known, notImplemented)
			return fail(ValidationError, "%s has no field %.100q. Known fields: %s.", action, at, cmp.Or(strings.Join(each(known, jsonName), ", "), "none"))
		case i >= 0 && !notImplemented(known[i]):
			if err := checkFields(action, at, values[name], known[i].Type); err != nil {
				return err
			}
		}
	}
	return nil
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return cmp.Or(name, f.Name)
}

// notImplemented reports whether a field exists only so that the verb can refuse it.
func notImplemented(f reflect.StructField) bool { return f.Tag.Get("here") == "no" }

func isIgnoredParameter(action, name string) bool {
	return slices.ContainsFunc(strings.Fields(ignoredParameters[""]+" "+ignoredParameters[action]), func(parameter string) bool {
		return strings.EqualFold(parameter[strings.LastIndexByte(parameter, '.')+1:], name)
	})
}
