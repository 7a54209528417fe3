package identity

import (
	"errors"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These error codes of MinIO's admin API differ from those of IAM.
const (
	noMinIOUser          Code = "XMinioAdminNoSuchUser"
	noMinIOGroup         Code = "XMinioAdminNoSuchGroup"
	noMinIOPolicy        Code = "XMinioAdminNoSuchPolicy"
	noMinIOKey           Code = "XMinioInvalidIAMCredentials"
	noBucket             Code = "NoSuchBucket"
	groupNotEmpty        Code = "XMinioAdminGroupNotEmpty"
	policyAlreadyApplied Code = "XMinioAdminPolicyChangeAlreadyApplied"
)

// MinIO's status values are enabled and disabled for users and groups, and on and off for access
// keys.
const (
	enabled  = "enabled"
	disabled = "disabled"
	on       = "on"
	off      = "off"
)

func stateOf(row *metapb.IdentityRow) string {
	if row.Disabled {
		return disabled
	}
	return enabled
}

// mapNotFound replaces the code of a NoSuchEntity error with MinIO's more specific code. It returns
// other errors unchanged.
func mapNotFound(err error, code Code) error {
	if e := (*Error)(nil); errors.As(err, &e) && e.Code == NoSuchEntity {
		return &Error{code, e.Message}
	}
	return err
}

// minioNames maps the names of built-in policies to the names that MinIO uses for them.
var minioNames = map[string]string{
	"AmazonS3ReadOnlyAccess": "readonly", "AmazonS3FullAccess": "readwrite", "AdministratorAccess": "consoleAdmin",
}

// minioName returns the name under which MinIO's clients see a managed policy.
func minioName(row *metapb.IdentityRow) string {
	if name := minioNames[row.Name]; name != "" && strings.HasPrefix(row.Id, builtinPrefix) {
		return name
	}
	return row.Name
}

// listAll reads all of the account's identities of one kind.
func (d *Draft) listAll(number uint32) (all []*metapb.IdentityRow, err error) {
	for after, more := "", true; more; {
		var rows []*metapb.IdentityRow
		if rows, more, err = d.Page(number, after, pageMax); err != nil {
			return nil, err
		}
		all = append(all, rows...)
		if len(rows) > 0 {
			after = rows[len(rows)-1].Name
		}
	}
	return all, nil
}

// shownPolicy is a managed policy with the name under which MinIO's clients see it.
type shownPolicy struct {
	*metapb.IdentityRow
	shown string
}

// minioPolicies returns the account's managed policies and the built-in policies, keyed by ID. A
// built-in policy is shown under the first that is free of its MinIO name, its name and its ARN.
func (d *Draft) minioPolicies() (map[string]*shownPolicy, error) {
	own, err := d.listAll(object.KindPolicy)
	if err != nil {
		return nil, err
	}
	all, taken := make(map[string]*shownPolicy, len(own)), map[string]bool{}
	for _, row := range own {
		all[row.Id], taken[row.Name] = &shownPolicy{row, row.Name}, true
	}
	for _, row := range own {
		name, err := d.replacedName(row)
		if err != nil {
			return nil, err
		}
		if name != "" && !taken[name] {
			all[row.Id].shown, taken[name] = name, true
		}
	}
	for _, row := range builtinPolicies() {
		free := slices.DeleteFunc([]string{minioName(row), row.Name}, func(name string) bool { return taken[name] })
		all[row.Id] = &shownPolicy{row, append(free, row.Id)[0]}
	}
	return all, nil
}

// policyNames returns the names of the policies that are attached to who. all is the result of
// minioPolicies.
func policyNames(who *metapb.IdentityRow, all map[string]*shownPolicy) []string {
	names := []string{}
	for _, id := range who.Attached {
		if p := all[id]; p != nil {
			names = append(names, p.shown)
		}
	}
	return names
}

// FillMinIO decodes a request of MinIO's admin API into a struct: first the JSON body, then the
// query parameters. Names are matched without regard to case.
func FillMinIO(query url.Values, body []byte, into any) error {
	if err := FillJSON(body, into); err != nil {
		return err
	}
	v := reflect.ValueOf(into).Elem()
	for name, values := range query {
		f := v.FieldByNameFunc(func(s string) bool { return strings.EqualFold(s, name) })
		switch {
		case !f.IsValid():
		case f.Kind() == reflect.String:
			f.SetString(values[0])
		case f.Kind() == reflect.Bool:
			f.SetBool(values[0] == "true")
		case f.Type() == reflect.TypeFor[[]string]():
			f.Set(reflect.ValueOf(values))
		}
	}
	return nil
}
