package identity

import (
	"errors"
	"net/url"
	"reflect"
	"strings"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The codes of MinIO's admin API that differ from those of IAM.
const (
	noMinIOUser          Code = "XMinioAdminNoSuchUser"
	noMinIOGroup         Code = "XMinioAdminNoSuchGroup"
	noMinIOPolicy        Code = "XMinioAdminNoSuchPolicy"
	noMinIOKey           Code = "XMinioInvalidIAMCredentials"
	noBucket             Code = "NoSuchBucket"
	groupNotEmpty        Code = "XMinioAdminGroupNotEmpty"
	policyAlreadyApplied Code = "XMinioAdminPolicyChangeAlreadyApplied"
)

// What MinIO calls the state of users and groups, and that of keys.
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

// mapNotFound gives the refusal of what there is not the code that MinIO has for it.
func mapNotFound(err error, code Code) error {
	if e := (*Error)(nil); errors.As(err, &e) && e.Code == NoSuchEntity {
		return &Error{code, e.Message}
	}
	return err
}

// minioNames are what MinIO calls policies that all accounts have, by their names here.
var minioNames = map[string]string{
	"AmazonS3ReadOnlyAccess": "readonly", "AmazonS3FullAccess": "readwrite", "AdministratorAccess": "consoleAdmin",
}

// minioName is what MinIO's clients call a managed policy.
func minioName(row *metapb.IdentityRow) string {
	if name := minioNames[row.Name]; name != "" && strings.HasPrefix(row.Id, builtinPrefix) {
		return name
	}
	return row.Name
}

// listAll reads all identities of a kind.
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

// minioPolicies are the managed policies of the account and of all accounts, by their ids, with the
// names that MinIO's clients use. The account's own come first.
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

// policyNames are those of who has policies, as MinIO's clients list them.
func policyNames(who *metapb.IdentityRow, all map[string]*metapb.IdentityRow) []string {
	names := []string{}
	for _, id := range who.Attached {
		if p := all[id]; p != nil {
			names = append(names, p.Name)
		}
	}
	return names
}

// FillMinIO reads a request of MinIO's API into a struct: a JSON object, and what the query names.
// The letter case of names does not count.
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
