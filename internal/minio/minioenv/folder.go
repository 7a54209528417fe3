package minioenv

import (
	"cmp"
	"errors"
	"os"

	"minikv/internal/minio/miniofolder"
)

// KMSKey is the variable with the master key of MinIO's built-in KMS.
const KMSKey = "MINIO_KMS_SECRET_KEY"

// FolderSecrets returns the secrets of a MinIO server that ran with these variables. minikv's own
// variables do not count, because MinIO did not read them.
func (v Vars) FolderSecrets() (miniofolder.Secrets, error) {
	root, errRoot := v.minioCredentials()
	key, errKey := v.credential("kms_master_key", []string{KMSKey})
	return miniofolder.Secrets{
		RootUser: cmp.Or(root.User.Value, DefaultUser), RootPassword: cmp.Or(root.Password.Value, DefaultPassword), KMSKey: key.Value,
	}, errors.Join(errRoot, errKey)
}

// FolderSecrets is like Vars.FolderSecrets, with root's credentials from all sources.
func (s *Setup) FolderSecrets() (miniofolder.Secrets, error) {
	key, err := s.Vars.credential("kms_master_key", []string{KMSKey})
	return miniofolder.Secrets{RootUser: s.MinIORoot.User.Value, RootPassword: s.MinIORoot.Password.Value, KMSKey: key.Value}, err
}

// OptionalKMSKey returns the value of KMSKey, or "". MinIO's image names a file for it that need
// not exist; the absence of any other file is an error.
func (v Vars) OptionalKMSKey() (string, error) {
	imageFile := imageDefaults[KMSKey+fileSuffix]
	key, err := v.credential(imageFile, []string{KMSKey})
	if errors.Is(err, os.ErrNotExist) && v[KMSKey+fileSuffix] == imageFile {
		return "", nil
	}
	return key.Value, err
}
