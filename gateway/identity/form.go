package identity

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"minikv/gateway/s3"
)

// membersMax is the maximum number of entries that Fill reads from one list in a form.
const membersMax = 1000

// Fill decodes a form of AWS's query APIs, such as UserName=x&Tags.member.1.Key=y, into the struct
// that into points to.
func Fill(form url.Values, into any) error {
	return fill(formFields{form, listEntries(form)}, "", reflect.ValueOf(into).Elem())
}

// formFields is a form together with an index of its list entries.
type formFields struct {
	url.Values
	members map[string]bool // list entries that occur in the form, such as Tags.member.1
}

// nestedMax is the maximum nesting depth of lists in a form.
const nestedMax = 2

// listEntries returns the names of the list entries that occur in a form. It makes a single pass
// over the form, because unauthenticated clients can send large forms.
func listEntries(form url.Values) map[string]bool {
	const sign = ".member."
	all := make(map[string]bool)
	for name := range form {
		for end, n := 0, 0; n < nestedMax; n++ {
			at := strings.Index(name[end:], sign)
			if at < 0 {
				break
			}
			if end += at + len(sign); strings.IndexByte(name[end:], '.') >= 0 {
				end += strings.IndexByte(name[end:], '.')
			} else {
				end = len(name)
			}
			all[name[:end]] = true
		}
	}
	return all
}

func fill(form formFields, at string, v reflect.Value) error {
	switch v.Kind() {
	case reflect.Struct:
		if at != "" {
			at += "."
		}
		for i := range v.NumField() {
			name := at + cmp.Or(v.Type().Field(i).Tag.Get("xml"), v.Type().Field(i).Name)
			if v.Type().Field(i).Anonymous {
				name = strings.TrimSuffix(at, ".")
			}
			if err := fill(form, name, v.Field(i)); err != nil {
				return err
			}
		}
		return nil
	case reflect.Slice:
		for n := 1; n <= membersMax && form.members[at+".member."+strconv.Itoa(n)]; n++ {
			e := reflect.New(v.Type().Elem()).Elem()
			if err := fill(form, at+".member."+strconv.Itoa(n), e); err != nil {
				return err
			}
			v.Set(reflect.Append(v, e))
		}
		return nil
	}
	text := form.Get(at)
	// A pointer field distinguishes an absent parameter from an empty one.
	if v.Kind() == reflect.Pointer {
		if !form.Has(at) {
			return nil
		}
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	if text == "" {
		return nil
	}
	var err error
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		var b bool
		b, err = strconv.ParseBool(text)
		v.SetBool(b)
	case reflect.Uint64:
		var n uint64
		n, err = strconv.ParseUint(text, 10, 64)
		v.SetUint(n)
	case reflect.Int:
		var n int64
		n, err = strconv.ParseInt(text, 10, 32)
		v.SetInt(n)
	}
	if err != nil {
		return fail(ValidationError, "The value %q of %s is invalid.", text, at)
	}
	return nil
}

// unimplementedField returns the name of a request field that is set but tagged as not implemented,
// or "" if there is none. Ignoring such a field would give the caller a different result than it
// requested.
func unimplementedField(request any) string {
	v := reflect.ValueOf(request).Elem()
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		if f := v.Type().Field(i); notImplemented(f) && !v.Field(i).IsZero() {
			return f.Name
		}
	}
	return ""
}

// FillJSON decodes a JSON object into the struct that into points to. Empty input leaves the struct
// unchanged.
func FillJSON(text []byte, into any) error {
	if len(text) == 0 {
		return nil
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fail(ValidationError, "Cannot read the request: %s", err)
	}
	return nil
}

// AppendXML appends a response to dst in the XML format of AWS's query APIs, in which list elements
// are named "member".
func AppendXML(dst []byte, answer any) []byte { return appendXML(dst, "", reflect.ValueOf(answer)) }

func appendXML(dst []byte, name string, v reflect.Value) []byte {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		if v.IsNil() {
			return dst
		}
		v = v.Elem()
	}
	if !v.IsValid() {
		return dst
	}
	if s, ok := stringer(v); ok {
		return s3.AppendElement(dst, name, s.String())
	}
	switch v.Kind() {
	case reflect.Struct:
		dst = openElement(dst, name)
		for i := range v.NumField() {
			switch f := v.Type().Field(i); {
			case f.Anonymous:
				dst = appendXML(dst, "", v.Field(i))
			case !strings.Contains(f.Tag.Get("json"), "omitempty") || !v.Field(i).IsZero():
				dst = appendXML(dst, cmp.Or(f.Tag.Get("xml"), f.Name), v.Field(i))
			}
		}
		return closeElement(dst, name)
	case reflect.Slice:
		dst = openElement(dst, name)
		member := "member"
		if v.Type() == reflect.TypeFor[Map]() {
			member = "entry"
		}
		for i := range v.Len() {
			dst = appendXML(dst, member, v.Index(i))
		}
		return closeElement(dst, name)
	}
	return s3.AppendElement(dst, name, fmt.Sprint(v.Interface()))
}

func openElement(dst []byte, name string) []byte {
	if name == "" {
		return dst
	}
	return s3.AppendOpen(dst, name)
}

func closeElement(dst []byte, name string) []byte {
	if name == "" {
		return dst
	}
	return s3.AppendClose(dst, name)
}

// stringer returns v as a fmt.Stringer, if it implements that interface.
func stringer(v reflect.Value) (fmt.Stringer, bool) {
	if !v.CanInterface() { // an embedded field of an unexported type
		return nil, false
	}
	s, ok := v.Interface().(fmt.Stringer)
	return s, ok
}
