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

// Identities are all users, groups, policies and access keys of a MinIO server, as
// `mc admin cluster iam export` saves them: a zip with a file for each field.
type Identities struct {
	Policies      map[string]json.RawMessage
	Users         map[string]User
	Groups        map[string]Group
	Keys          map[string]ServiceAccount
	UserPolicies  map[string]Mapping
	GroupPolicies map[string]Mapping
	// OtherPolicies are those of users that only LDAP or OpenID Connect knows.
	OtherPolicies map[string]Mapping
	Own           *Own // nil: a MinIO server wrote the archive
}

// Own is what only this store knows. MinIO passes over it.
type Own struct {
	Root string // what the owner of root's keys is called
	// Written are policies that mean what AWS says, as those of all access keys do.
	Written []string
	// Keyless are users without a key of their name that is as theirs are at MinIO.
	Keyless []string
	// Keys are access keys of the users' own names that MinIO can't have: with limits, or disabled.
	Keys map[string]ServiceAccount
	// Omitted is what the store has and the archive cannot hold.
	Omitted []Omission `json:",omitempty"`
}

// Omission is an identity that an archive lacks, or has only in part.
type Omission struct{ Kind, Name, Why string }

// User is one whose name is its access key.
type User struct {
	SecretKey string `json:"secretKey,omitempty"`
	Status    string `json:"status"`
}

// Group is users that have policies in common.
type Group struct {
	Version   int       `json:"version"`
	Status    string    `json:"status"`
	Members   []string  `json:"members"`
	UpdatedAt time.Time `json:"updatedAt,omitzero"`
}

// ServiceAccount is a further access key of a user.
type ServiceAccount struct {
	Parent        string          `json:"parent"`
	AccessKey     string          `json:"accessKey"`
	SecretKey     string          `json:"secretKey"`
	Groups        []string        `json:"groups"`
	Claims        map[string]any  `json:"claims"`
	SessionPolicy json.RawMessage `json:"sessionPolicy,omitempty"` // that limits it
	Status        string          `json:"status"`
	Name          string          `json:"name"`
	Description   string          `json:"description"`
	Expiration    *time.Time      `json:"expiration,omitempty"`
}

// UnmarshalJSON keeps claims that are lists or objects as json.RawMessage: decoded, they may take
// 30 times as much memory.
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

// Mapping is the policies that somebody has: their names with commas between.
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

// ReadArchive reads the files of a zip by their names.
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
		r, err := f.Open()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		b := make([]byte, f.UncompressedSize64)
		if _, err = io.ReadFull(r, b); err == nil {
			_, err = io.Copy(io.Discard, r) // checks the size and the checksum
		}
		_ = r.Close() // reading has reported errors
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		all[f.Name] = b
	}
	return all, nil
}

// WriteArchive makes a zip of files, in the order that names gives.
func WriteArchive(names []string, file func(name string) []byte) ([]byte, error) {
	out := new(bytes.Buffer)
	z := zip.NewWriter(out)
	for _, name := range names {
		w, err := z.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
		if err == nil {
			_, err = w.Write(file(name))
		}
		if err != nil {
			return nil, err
		}
	}
	if err := z.Close(); err != nil { // it writes the directory
		return nil, err
	}
	return out.Bytes(), nil
}

// ReadIdentities reads such a zip.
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

// Archive writes such a zip.
func (x *Identities) Archive() ([]byte, error) {
	files := x.files()
	names := []string{ // in the order in which a reader needs them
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
