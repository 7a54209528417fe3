package minio

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"minikv/internal/certs"
	"minikv/internal/errs"
	"minikv/internal/minio/minioenv"
)

// setTLS enables TLS if there is a certificate in one of the places where MinIO looks for it.
func (p *plan) setTLS(named, configDir string) (err error) {
	if named == "" && configDir != "" {
		named = filepath.Join(configDir, "certs")
	}
	if p.certs, err = p.vars.Certificates(named); err != nil {
		return usageError{err}
	}
	home, _ := os.UserHomeDir() // There may be no home directory.
	p.certsDir = cmp.Or(named, p.vars["MINIO_CERTS_DIR"], p.certs, filepath.Join(home, ".minio", "certs"))
	if exists(filepath.Join(p.certsDir, "CAs")) {
		p.caDir = p.certsDir
	}
	if p.certs != "" {
		p.settings["MINIKV_TLS_CERT"] = filepath.Join(p.certs, minioenv.CertFile)
		p.settings["MINIKV_TLS_KEY"] = filepath.Join(p.certs, minioenv.KeyFile)
		p.addCertificatesOfSubdirectories()
	} else if strings.HasPrefix(p.setup.Drives[0], "https://") {
		p.note("the drives have https URLs, but there is no certificate; like MinIO, the server uses plain HTTP")
	}
	return nil
}

// addCertificatesOfSubdirectories finds the certificates for further host names. As on MinIO, one
// that cannot be used does not prevent the start.
func (p *plan) addCertificatesOfSubdirectories() {
	entries, err := os.ReadDir(p.certs)
	if err != nil {
		p.note("cannot look for further certificates: %v", err)
	}
	for _, e := range entries {
		dir := filepath.Join(p.certs, e.Name())
		files := certs.Files{Cert: filepath.Join(dir, minioenv.CertFile), Key: filepath.Join(dir, minioenv.KeyFile)}
		ofKubernetes := strings.HasPrefix(e.Name(), "..") // the targets of the links in a mounted secret
		if e.Name() == "CAs" || ofKubernetes || (!exists(files.Cert) && !exists(files.Key)) {
			continue
		}
		if _, err := certs.LoadPair(files.Cert, files.Key); err != nil {
			p.note("the certificate in %s is not served: %s", dir, errs.Plain(err))
			continue
		}
		p.moreCerts = append(p.moreCerts, files)
	}
}
