package datadir

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"path/filepath"

	"minikv/internal/errs"
	"minikv/internal/saved"
	"minikv/internal/vfs"
)

// Credentials are an access key and its secret. Printing them with package fmt omits the secret.
type Credentials struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
}

func (c Credentials) String() string { return c.AccessKey }

// GoString keeps the secret out of %#v.
func (c Credentials) GoString() string { return c.AccessKey }

// CredentialsFile returns the path of the file with the stored root credentials.
func (d *Dir) CredentialsFile() string { return filepath.Join(d.Path, credentialsName) }

// Credentials returns the stored root credentials. If there are none, it generates and stores
// random ones, and made is true.
func (d *Dir) Credentials() (c Credentials, made bool, err error) {
	if d.Disks == nil {
		c, err = readCredentials(d.fs, d.CredentialsFile())
	} else if b, readErr := d.read(credentialsName); readErr != nil {
		err = readErr
	} else {
		err = json.Unmarshal(saved.Text(b), &c) // the disk set has already validated the file
	}
	if err == nil || !vfs.IsNotExist(err) {
		return c, false, errs.Wrap("datadir.Credentials", err)
	}
	c = Credentials{AccessKey: "MK" + randomString(18, keyAlphabet), SecretKey: randomSecret()}
	b, err := json.MarshalIndent(c, "", "  ")
	if err == nil {
		err = d.write(credentialsName, append(b, '\n'))
	}
	return c, true, errs.Wrap("datadir.Credentials", err)
}

// StoredCredentials reads the root credentials of a data directory without locking it, so a server
// may be running there. It is for commands on the same machine whose user may read the file.
func StoredCredentials(path string) (Credentials, error) {
	return readCredentials(vfs.OS(), filepath.Join(path, credentialsName))
}

func readCredentials(fs vfs.FS, name string) (c Credentials, err error) {
	b, err := vfs.ReadFile(fs, name, smallFileMax)
	if err != nil {
		return c, err
	}
	if json.Unmarshal(saved.Text(b), &c) != nil || c.AccessKey == "" || c.SecretKey == "" {
		return Credentials{}, errs.E("", errs.Corrupt, "%s is damaged: remove it to generate new credentials, or set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD", name)
	}
	if st, err := fs.Stat(name); err == nil && st.Mode().Perm()&0o077 != 0 {
		return Credentials{}, errs.E("", errs.AccessDenied, "%s is readable by other users (mode %04o): run chmod 600 on it, and consider rotating the credentials", name, st.Mode().Perm())
	}
	return c, nil
}

const keyAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567" // 32 symbols, so a random byte selects one without bias

func randomString(n int, alphabet string) string {
	b := make([]byte, n)
	rand.Read(b) // crypto/rand.Read never fails
	for i := range b {
		b[i] = alphabet[int(b[i])%len(alphabet)]
	}
	return string(b)
}

// randomSecret returns a secret key of 240 random bits. It has 40 characters, like an AWS secret
// key, but avoids '/' and '+', which cause trouble in shells and URLs.
func randomSecret() string {
	for {
		b := make([]byte, 30)
		rand.Read(b)                                                   // crypto/rand.Read never fails
		if s := base64.RawURLEncoding.EncodeToString(b); s[0] != '-' { // a leading hyphen would look like a command-line flag
			return s
		}
	}
}
