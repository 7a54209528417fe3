package minioadmin

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"time"
)

// Identities holds all users, groups, policies and access keys of a server. `mc admin cluster iam
// export` saves them as a zip archive with one file for each field.
type Identities struct {
	Policies      map[string]json.RawMessage
	Users         map[string]User
	Groups        map[string]Group
	Keys          map[string]ServiceAccount
	UserPolicies  map[string]Mapping
	GroupPolicies map[string]Mapping
	// OtherPolicies holds the policy mappings of users that exist only in LDAP or OpenID Connect.
	OtherPolicies map[string]Mapping
	Own           *Own // nil if a MinIO server wrote the archive
}

// Own holds minikv's extensions to an archive of identities. MinIO ignores them.
type Own struct {
	Root string // the name that appears as Parent of root's access keys
	// Written names the policies that have AWS's semantics and need no translation from MinIO's. The
	// policies of all access keys in the archive have AWS's semantics, too.
	Written []string
	// Keyless names the users that lack a MinIO-style access key, which is an unrestricted key with
	// the user's name. Their secret key in the archive is a random placeholder.
	Keyless []string
	// Keys holds the access keys that have their user's name but that MinIO cannot represent, because
	// they are disabled, expire or have a policy.
	Keys map[string]ServiceAccount
	// Omitted lists the identities that the archive cannot represent completely.
	Omitted []Omission `json:",omitempty"`
}

// Omission is an identity that an archive lacks, or has only in part.
type Omission struct{ Kind, Name, Why string }

// User is a MinIO user. The user's name is also its access key.
type User struct {
	SecretKey string `json:"secretKey,omitempty"`
	Status    string `json:"status"`
}

// Group is a MinIO group, a set of users that share policies.
type Group struct {
	Version   int       `json:"version"`
	Status    string    `json:"status"`
	Members   []string  `json:"members"`
	UpdatedAt time.Time `json:"updatedAt,omitzero"`
}

// ServiceAccount is an additional access key of a user.
type ServiceAccount struct {
	Parent        string          `json:"parent"`
	AccessKey     string          `json:"accessKey"`
	SecretKey     string          `json:"secretKey"`
	Groups        []string        `json:"groups"`
	Claims        map[string]any  `json:"claims"`
	SessionPolicy json.RawMessage `json:"sessionPolicy,omitempty"` // restricts the key's permissions
	Status        string          `json:"status"`
	Name          string          `json:"name"`
	Description   string          `json:"description"`
	Expiration    *time.Time      `json:"expiration,omitempty"`
}

// UnmarshalJSON keeps claims that are arrays or objects as json.RawMessage, because decoding them
// could take 30 times as much memory.
func (k *ServiceAccount) UnmarshalJSON(text []byte) error {
	if claims, _ := countJSON(text, 2); claims > claimsMax {
		return fmt.Errorf("an access key has more than %d claims", claimsMax)
	}
	type plain ServiceAccount
	x := struct {
		*plain
		Claims map[string]json.RawMessage `json:"claims"`
	}{plain: (*plain)(k)}
	if err := json.Unmarshal(text, &x); err != nil || x.Claims == nil {
		return err
	}
	k.Claims = make(map[string]any, len(x.Claims))
	for name, raw := range x.Claims {
		var value any
		if raw[0] == '{' || raw[0] == '[' || json.Unmarshal(raw, &value) != nil {
			value = raw
		}
		k.Claims[name] = value
	}
	return nil
}

// Mapping lists the policies that are attached to a user or group. Policy holds their names,
// separated by commas.
type Mapping struct {
	Version   int       `json:"version"`
	Policy    string    `json:"policy"`
	UpdatedAt time.Time `json:"updatedAt,omitzero"`
}

const identitiesDir = "iam-assets/"

func (x *Identities) files() map[string]any {
	return map[string]any{
		"policies.json": &x.Policies, "users.json": &x.Users, "groups.json": &x.Groups, "svcaccts.json": &x.Keys,
		"user_mappings.json": &x.UserPolicies, "group_mappings.json": &x.GroupPolicies, "stsuser_mappings.json": &x.OtherPolicies,
		"minikv.json": &x.Own,
	}
}

// ReadArchive returns the contents of the files in a zip archive, by file name.
func ReadArchive(text []byte) (map[string][]byte, error) {
	z, err := openArchive(text)
	if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for _, f := range z.File {
		if f.FileInfo().IsDir() {
			continue
		}
		b, err := readArchiveFile(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		all[f.Name] = b
	}
	return all, nil
}

func readArchiveFile(f *zip.File) ([]byte, error) {
	r, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b := make([]byte, f.UncompressedSize64)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, r) // Reading to EOF verifies the size and the checksum.
	return b, err
}

// WriteArchive returns a zip archive of the named files, in the order of names. file returns the
// content of each.
func WriteArchive(names []string, file func(name string) []byte) ([]byte, error) {
	out := new(bytes.Buffer)
	z := zip.NewWriter(out)
	for _, name := range names {
		w, err := z.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(file(name)); err != nil {
			return nil, err
		}
	}
	if err := z.Close(); err != nil { // Close writes the zip's central directory.
		return nil, err
	}
	return out.Bytes(), nil
}

// ReadIdentities parses a zip archive in the format of `mc admin cluster iam export`.
func ReadIdentities(text []byte) (*Identities, error) {
	files, err := ReadArchive(text)
	if err != nil {
		return nil, err
	}
	if err := checkValues(files); err != nil {
		return nil, err
	}
	x, found := new(Identities), false
	for name, into := range x.files() {
		b, ok := files[identitiesDir+name]
		if !ok {
			continue
		}
		found = true
		if err := json.Unmarshal(b, into); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", name, err)
		}
	}
	if !found {
		return nil, fmt.Errorf("it has no %s: only archives from `mc admin cluster iam export` are supported", path.Clean(identitiesDir))
	}
	if err := x.checkSizes(); err != nil {
		return nil, err
	}
	return x, nil
}

// Archive returns the identities as a zip archive in the format of `mc admin cluster iam export`.
func (x *Identities) Archive() ([]byte, error) {
	files := x.files()
	// The files are written in the order in which an importer needs them.
	names := []string{
		"policies.json", "users.json", "groups.json", "svcaccts.json", "user_mappings.json", "group_mappings.json", "stsuser_mappings.json",
		"minikv.json",
	}
	texts := map[string][]byte{}
	for i, name := range names {
		b, err := json.Marshal(files[name])
		if err != nil {
			return nil, err
		}
		names[i] = identitiesDir + name
		texts[names[i]] = b
	}
	return WriteArchive(names, func(name string) []byte { return texts[name] })
}
