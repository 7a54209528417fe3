package env

import (
	"cmp"
	"errors"

	"minikv/internal/miniofolder"
)

// KMSKey is the variable with the master key of MinIO's built-in KMS.
const KMSKey = "MINIO_KMS_SECRET_KEY"

// FolderSecrets returns the secrets of a MinIO server that ran with these variables. minikv's own
// variables do not count, because MinIO did not read them.
func (v Vars) FolderSecrets() (miniofolder.Secrets, error) {
	user, errUser := v.credential("access_key", userNames[1:])
	password, errPassword := v.credential("secret_key", passwordNames[1:])
	key, errKey := v.credential("kms_master_key", []string{KMSKey})
	return miniofolder.Secrets{
		RootUser: cmp.Or(user.Value, DefaultUser), RootPassword: cmp.Or(password.Value, DefaultPassword), KMSKey: key.Value,
	}, errors.Join(errUser, errPassword, errKey)
}
