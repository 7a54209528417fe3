package datadir

import (
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/textenc"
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
		c, err = parseCredentials(credentialsName, b)
	}
	if err == nil || !vfs.IsNotExist(err) {
		return c, false, errs.Wrap("datadir.Credentials", err)
	}
	if err := d.checkFileModes(); err != nil {
		return Credentials{}, false, errs.Wrap("datadir.Credentials", err)
	}
	c = Credentials{AccessKey: "MK" + randomString(18, keyAlphabet), SecretKey: iam.NewSecretKey()}
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return c, true, errs.Wrap("datadir.Credentials", err)
	}
	err = d.write(credentialsName, append(b, '\n'))
	return c, true, errs.Wrap("datadir.Credentials", err)
}

// checkFileModes returns errs.AccessDenied if any disk cannot keep a file from other users, as on a
// mount with fixed modes.
func (d *Dir) checkFileModes() error {
	if d.Disks == nil {
		return checkFileMode(d.fs, d.Path)
	}
	for _, disk := range d.Disks.InUse() {
		// The disk set deals with other errors when the credentials are written.
		if err := checkFileMode(disk.FS, disk.Path); errs.Is(err, errs.AccessDenied) {
			return err
		}
	}
	return nil
}

// checkFileMode tests dir with an empty file, so that no secret is ever exposed.
func checkFileMode(fs vfs.FS, dir string) error {
	name := filepath.Join(dir, credentialsName+".tmp")
	f, err := vfs.OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer fs.Remove(name)
	defer f.Close()
	st, err := fs.Stat(name)
	if err != nil || isPrivate(st) {
		return err
	}
	return errs.E("", errs.AccessDenied, "the file system of %s gives new files mode %04o, so other users could read generated credentials: "+
		"set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD", dir, st.Mode().Perm())
}

func isPrivate(st vfs.FileInfo) bool { return st.Mode().Perm()&0o077 == 0 }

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
	if c, err = parseCredentials(name, b); err != nil {
		return c, err
	}
	if st, err := fs.Stat(name); err == nil && !isPrivate(st) {
		return Credentials{}, errs.E("", errs.AccessDenied, "%s is readable by other users (mode %04o): "+
			"run chmod 600 on it, and consider rotating the credentials. "+
			"If its file system has fixed modes, set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD", name, st.Mode().Perm())
	}
	return c, nil
}

func parseCredentials(name string, b []byte) (c Credentials, err error) {
	text, err := textenc.Decode(name, b)
	if err != nil {
		return c, errs.WrapKind("", errs.Corrupt, err)
	}
	if json.Unmarshal(text, &c) != nil || c.AccessKey == "" || c.SecretKey == "" {
		return Credentials{}, errs.E("", errs.Corrupt, "%s is damaged: remove it to generate new credentials, or set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD", name)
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
