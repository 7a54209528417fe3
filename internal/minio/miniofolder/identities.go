package miniofolder

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/minio/minioadmin"
)

const (
	identitiesDir = "config/iam/"

	identitiesBytesMax = 64 << 20 // of all files, as for an archive of identities
	tokenBytesMax      = 1 << 20  // far more than a token with the largest policy takes
)

// Identities holds the users, groups, policies and service accounts of a deployment.
type Identities struct {
	All                  *minioadmin.Identities // as `mc admin cluster iam export` would give them
	Skipped              []minioadmin.Omission  // the service accounts that cannot be read
	TemporaryCredentials int                    // These are only counted.
}

// builtinPolicies returns the policies that are in each export of MinIO, but have no file.
func builtinPolicies() map[string]json.RawMessage {
	policy := func(others, actions string) json.RawMessage {
		return json.RawMessage(`{"Version":"2012-10-17","Statement":[` + others +
			`{"Effect":"Allow","Action":[` + actions + `],"Resource":["arn:aws:s3:::*"]}]}`)
	}
	return map[string]json.RawMessage{
		"readonly":     policy("", `"s3:GetBucketLocation","s3:GetObject"`),
		"readwrite":    policy("", `"s3:*"`),
		"writeonly":    policy("", `"s3:PutObject"`),
		"consoleAdmin": policy(`{"Effect":"Allow","Action":["admin:*"]},{"Effect":"Allow","Action":["kms:*"]},`, `"s3:*"`),
		"diagnostics": policy("", `"admin:Prometheus","admin:Profiling","admin:ServerTrace","admin:ConsoleLog",`+
			`"admin:ServerInfo","admin:TopLocksInfo","admin:OBDInfo","admin:BandwidthMonitor"`),
	}
}

// Identities reads all identities. It fails if any file of users, groups or policies is unreadable,
// because that file could deny what the others allow.
func (d *Deployment) Identities() (*Identities, error) {
	x := &Identities{All: &minioadmin.Identities{
		Policies: builtinPolicies(), Users: map[string]minioadmin.User{}, Groups: map[string]minioadmin.Group{},
		Keys: map[string]minioadmin.ServiceAccount{}, UserPolicies: map[string]minioadmin.Mapping{},
		GroupPolicies: map[string]minioadmin.Mapping{}, OtherPolicies: map[string]minioadmin.Mapping{},
	}}
	total := int64(0)
	for k, err := range d.list(systemBucket, ListOptions{Prefix: identitiesDir}) {
		if err != nil {
			return nil, err
		}
		path := strings.TrimPrefix(k.Name, identitiesDir)
		if strings.HasPrefix(path, "sts/") {
			if strings.HasSuffix(path, "/identity.json") {
				x.TemporaryCredentials++
			}
			continue
		}
		if path == "format.json" {
			continue
		}
		for _, v := range k.Versions {
			total += min(v.Size, systemBytesMax)
		}
		if total > identitiesBytesMax {
			return nil, systemError(identitiesDir, lost(LostUnsupported, "it has more than %d bytes", identitiesBytesMax))
		}
		if k.Loss != nil {
			err = k.Loss
		} else {
			err = x.add(path, func(into any) error { return d.readConfig(k, into) })
		}
		if err == nil {
			continue
		}
		rest, isKey := strings.CutPrefix(path, "service-accounts/")
		// A wrong secret can be corrected, so it must not cost the service accounts.
		loss, _ := errors.AsType[*Loss](err)
		wrongSecret := loss != nil && loss.Property == LostEncryption
		if !isKey || errs.Is(err, errs.Unavailable) || wrongSecret {
			return nil, systemError(k.Name, err)
		}
		name := strings.TrimSuffix(rest, "/identity.json")
		x.Skipped = append(x.Skipped, minioadmin.Omission{Kind: "access key", Name: name, Why: "It cannot be read: " + err.Error() + "."})
	}
	return x, nil
}

// add adds the file with the given path below identitiesDir, which read decodes.
func (x *Identities) add(path string, read func(into any) error) (err error) {
	var name string
	matches := func(prefix, suffix string) (ok bool) {
		if name, ok = strings.CutPrefix(path, prefix); ok {
			name, ok = strings.CutSuffix(name, suffix)
		}
		return ok
	}
	switch {
	case matches("users/", "/identity.json"):
		x.All.Users[name], err = readUser(read)
	case matches("groups/", "/members.json"):
		x.All.Groups[name], err = readGroup(read)
	case matches("policies/", "/policy.json"):
		x.All.Policies[name], err = readPolicy(read)
	case matches("policydb/users/", ".json"):
		x.All.UserPolicies[name], err = readMapping(read)
	case matches("policydb/groups/", ".json"):
		x.All.GroupPolicies[name], err = readMapping(read)
	case matches("policydb/sts-users/", ".json"):
		x.All.OtherPolicies[name], err = readMapping(read)
	case matches("service-accounts/", "/identity.json"):
		key, err := readServiceAccount(name, read)
		if err != nil {
			return err
		}
		x.All.Keys[name] = key
	}
	return err
}

type credentials struct {
	SecretKey, Status, SessionToken, ParentUser, Name, Description string

	Groups     []string
	Expiration time.Time
}

func readCredentials(read func(any) error) (credentials, error) {
	var file struct{ Credentials credentials }
	err := read(&file)
	if err == nil && file.Credentials.SecretKey == "" {
		err = errors.New("it has no secret key")
	}
	return file.Credentials, err
}

func (c credentials) isEnabled() bool { return c.Status == "on" || c.Status == "enabled" }

func readUser(read func(any) error) (minioadmin.User, error) {
	c, err := readCredentials(read)
	user := minioadmin.User{SecretKey: c.SecretKey, Status: "disabled"}
	if c.isEnabled() {
		user.Status = "enabled"
	}
	return user, err
}

func readGroup(read func(any) error) (group minioadmin.Group, err error) {
	if err = read(&group); err == nil && group.Status != "enabled" && group.Status != "disabled" {
		err = errors.New("it has no valid status")
	}
	return group, err
}

func readMapping(read func(any) error) (minioadmin.Mapping, error) {
	var file struct{ Policy *string }
	if err := read(&file); err != nil {
		return minioadmin.Mapping{}, err
	} else if file.Policy == nil {
		return minioadmin.Mapping{}, errors.New("it has no list of policies")
	}
	return minioadmin.Mapping{Version: 1, Policy: *file.Policy}, nil
}

func readPolicy(read func(any) error) (text json.RawMessage, err error) {
	if err := read(&text); err != nil {
		return nil, err
	}
	var wrapper struct{ Policy json.RawMessage }
	if json.Unmarshal(text, &wrapper) == nil && wrapper.Policy != nil {
		text = wrapper.Policy
	}
	if !isPolicy(text) {
		return nil, errors.New("it is not a policy")
	}
	return text, nil
}

func isPolicy(text []byte) bool {
	var policy struct{ Statement json.RawMessage }
	return json.Unmarshal(text, &policy) == nil && policy.Statement != nil
}

func readServiceAccount(name string, read func(any) error) (key minioadmin.ServiceAccount, err error) {
	c, err := readCredentials(read)
	if err != nil {
		return key, err
	}
	key = minioadmin.ServiceAccount{
		Parent: c.ParentUser, AccessKey: name, SecretKey: c.SecretKey, Groups: c.Groups, Status: "off", Name: c.Name, Description: c.Description,
	}
	if c.isEnabled() {
		key.Status = "on"
	}
	if c.Expiration.Unix() > 0 {
		key.Expiration = &c.Expiration
	}
	errToken := errors.New("its session token is malformed")
	segments := strings.SplitN(c.SessionToken, ".", 4)
	if len(segments) != 3 || len(c.SessionToken) > tokenBytesMax {
		return key, errToken
	}
	claims, err := base64.RawURLEncoding.DecodeString(segments[1])
	if err != nil || json.Unmarshal(claims, &key.Claims) != nil || c.ParentUser == "" {
		return key, errToken
	}
	// A key has all the rights of its user only if its token says so.
	policy, restricted := key.Claims["sessionPolicy"]
	if !restricted && key.Claims["sa-policy"] == "inherited-policy" {
		return key, nil
	}
	encoded, _ := policy.(string)
	if key.SessionPolicy, err = base64.StdEncoding.DecodeString(encoded); err != nil || !isPolicy(key.SessionPolicy) {
		return key, errors.New("its policy is malformed")
	}
	return key, nil
}
