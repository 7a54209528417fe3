package setup

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"minikv/gateway/identity"
)

// hashRounds slows down guessing a weak secret from the record, and takes about a millisecond.
const hashRounds = 4096

// hashSecret returns SALT.HASH.
func hashSecret(secret, salt string) string {
	sum, _ := pbkdf2.Key(sha256.New, secret, []byte(salt), hashRounds, digestBytes) // The parameters are valid.
	return salt + "." + base64.RawURLEncoding.EncodeToString(sum)
}

func newHash(secret string) string { return hashSecret(secret, rand.Text()[:13]) }

func isHashOf(secret, hash string) bool {
	salt, _, _ := strings.Cut(hash, ".")
	return hashSecret(secret, salt) == hash
}

func (w *Worker) key(u User) *item {
	id := itemID{kindUser, strings.ToLower(u.Name), propertyKey, u.AccessKey}
	it := &item{itemID: id, value: newHash(u.SecretKey), grants: true, revives: true}
	verdicts := map[string]bool{it.value: true}
	it.matches = func(hash string) bool {
		if _, known := verdicts[hash]; !known {
			verdicts[hash] = isHashOf(u.SecretKey, hash)
		}
		return verdicts[hash]
	}
	it.compare = func(ctx context.Context) (state, error) {
		key, err := w.Identities.FindKey(ctx, u.AccessKey)
		if key != nil && (!strings.EqualFold(key.User, u.Name) || key.Secret != u.SecretKey) {
			return different, nil
		}
		return stateOf(key != nil, err)
	}
	it.apply = func(ctx context.Context, e *entry) error {
		declared, retired := e.secretsOfUser()
		if slices.ContainsFunc(retired, it.is) {
			return errors.New("this secret was replaced earlier, and may have leaked; declare a new one")
		}
		replaced, err := w.putKey(ctx, u)
		if err != nil {
			return err
		}
		isRetired := func(hash string) bool { return slices.Contains(retired, hash) }
		e.Retired = append(e.Retired, slices.DeleteFunc(slices.DeleteFunc(declared, it.is), isRetired)...)
		if replaced != "" && !isHashOf(replaced, e.Value) {
			e.Retired = append(e.Retired, newHash(replaced))
		}
		return nil
	}
	return it
}

// secretsOfUser returns the hashes of the last secrets and of the replaced ones, for all access
// keys that were declared for the user of e.
func (e *entry) secretsOfUser() (last, retired []string) {
	for _, key := range e.record.Entries {
		if key.resource() != e.resource() || key.Property != propertyKey {
			continue
		}
		if hash := cmp.Or(key.Value, key.Withdrawn); hash != "" {
			last = append(last, hash)
		}
		retired = append(retired, key.Retired...)
	}
	return last, retired
}

// putKey creates a user's key, or changes its secret and returns the old one.
func (w *Worker) putKey(ctx context.Context, u User) (replaced string, _ error) {
	q := request{"TargetUser": u.Name, "AccessKey": u.AccessKey, "SecretKey": u.SecretKey}
	made, err := w.create(ctx, identity.MinIO, "add-service-account", q)
	if made {
		w.recordChange(kindUser, u.Name, "access key "+u.AccessKey+" created", "iam:CreateAccessKey")
	}
	if made || err != nil {
		return "", err
	}
	key, err := w.Identities.FindKey(ctx, u.AccessKey)
	switch {
	case err != nil:
		return "", err
	case key == nil || !strings.EqualFold(key.User, u.Name):
		return "", fmt.Errorf("somebody else has the access key %s; declare another", u.AccessKey)
	case key.Secret == u.SecretKey:
		return "", nil
	}
	if err := w.Identities.ReplaceSecret(ctx, u.AccessKey, u.SecretKey); err != nil {
		return "", err
	}
	w.recordChange(kindUser, u.Name, "secret of the access key "+u.AccessKey+" replaced", "iam:UpdateAccessKey")
	return key.Secret, nil
}

// withdrawKey deletes a declared key, unless somebody has given it another secret or owner since.
func (w *Worker) withdrawKey(ctx context.Context, e *entry) error {
	key, err := w.Identities.FindKey(ctx, e.Argument)
	if key == nil || !strings.EqualFold(key.User, e.Name) || !isHashOf(key.Secret, e.Value) {
		return err
	}
	if err := w.call(ctx, "DeleteAccessKey", request{"UserName": key.User, "AccessKeyId": e.Argument}); err != nil {
		return ignoreMissing(err)
	}
	w.recordChange(kindUser, key.User, "access key "+e.Argument+" removed", "iam:DeleteAccessKey")
	return nil
}
