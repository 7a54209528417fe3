package identity

import (
	"errors"
	"net/url"
	"reflect"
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

// minioPolicies returns the account's managed policies and the built-in policies, keyed by ID. A
// built-in policy gets its MinIO name, unless one of the account's policies has that name.
func (d *Draft) minioPolicies() (map[string]*metapb.IdentityRow, error) {
	own, err := d.listAll(object.KindPolicy)
	all, taken := make(map[string]*metapb.IdentityRow, len(own)), map[string]bool{}
	for _, row := range own {
		all[row.Id], taken[row.Name] = row, true
	}
	for _, row := range builtinPolicies() {
		if name := minioName(row); !taken[name] {
			row.Name = name
		}
		all[row.Id] = row
	}
	return all, err
}

// policyNames returns the names of the policies that are attached to who. all is the result of
// minioPolicies.
func policyNames(who *metapb.IdentityRow, all map[string]*metapb.IdentityRow) []string {
	names := []string{}
	for _, id := range who.Attached {
		if p := all[id]; p != nil {
			names = append(names, p.Name)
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
