package minio

import (
	"maps"
	"path/filepath"

	"minikv/internal/config"
	"minikv/internal/minio/minioenv"
)

const (
	rootUser     = "MINIKV_ROOT_USER"
	rootPassword = "MINIKV_ROOT_PASSWORD"
)

// setRootCredentials sets root's credentials. It never sets well-known ones that MinIO refused.
func (p *plan) setRootCredentials() error {
	root, err := p.findRoot()
	if err != nil {
		return err
	}
	if err := root.CheckPaired(); err != nil {
		return usageError{err}
	}
	generated := filepath.Join(p.data, "credentials.json")
	var onDrives, wasGenerated bool
	if t := p.takeover; t != nil && root.IsDefault() {
		// Root must not return to the default when the user deletes MinIO's files.
		onDrives, wasGenerated = t.hasOtherRoot(root.Password.Value), exists(generated)
	}
	if onDrives {
		return usagef("the configuration on MinIO's drives has root's credentials; set them in MINIO_ROOT_USER and MINIO_ROOT_PASSWORD")
	}
	if wasGenerated {
		p.note("MinIO refused the default credentials, so root has the generated ones in %s; to choose others, "+
			"set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD", generated)
		return nil
	}
	if err := config.Check("root-user", root.User.Value); err != nil {
		return usagef("%s: %w", root.User.Source, err)
	}
	if err := config.Check("root-password", root.Password.Value); err != nil {
		return usagef("%s: %w", root.Password.Source, err)
	}
	if root.IsDefault() {
		p.localSecret = root.Password.Value
		p.note("the default credentials %s / %s work only from this machine or container; for other clients, "+
			"set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD", root.User.Value, root.Password.Value)
	} else if root.IsWellKnown() {
		p.note("the root password is the well-known default %s: choose another before others can reach this server", root.Password.Value)
	}
	p.settings[rootUser], p.settings[rootPassword] = root.User.Value, root.Password.Value
	return nil
}

// findRoot takes root's credentials from the variables, minikv's configuration file or MinIO's
// files. The default credentials apply only if the user has made no attempt to set others. Errors
// name the variable that the user set.
func (p *plan) findRoot() (minioenv.Pair, error) {
	root := p.setup.Root
	attempts := maps.Clone(p.setup.Vars)
	for name, c := range map[string]*minioenv.Credential{rootUser: &root.User, rootPassword: &root.Password} {
		value, inFile := p.file[name]
		if !inFile || c.Value != "" {
			continue
		}
		if value == "" {
			attempts[name] = ""
		}
		*c, p.fromFile[name] = minioenv.Credential{Value: value, Source: name}, true
	}
	if root.IsEmpty() && len(p.fromFile) == 0 {
		if p.setup.MinIOErr != nil {
			return root, usageError{p.setup.MinIOErr}
		}
		if !p.setup.MinIORoot.IsDefault() {
			root = p.setup.MinIORoot
		}
	}
	if err := attempts.Incomplete(root.User, root.Password); err != nil {
		if len(p.fromFile) > 0 {
			return root, usagef("%w (root-user and root-password in %s count as these variables)", err, p.vars["MINIKV_CONFIG"])
		}
		return root, usageError{err}
	}
	if root.IsEmpty() {
		return p.setup.MinIORoot, nil
	}
	return root, nil
}
