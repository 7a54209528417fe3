package minio

import (
	"maps"
	"os"
	"regexp"

	"minikv/cmd/minikv/minio/env"
	"minikv/internal/config"
	"minikv/internal/saved"
)

const (
	rootUser     = "MINIKV_ROOT_USER"
	rootPassword = "MINIKV_ROOT_PASSWORD"
)

// setRootCredentials takes root's credentials from MinIO's variables, minikv's variables or
// minikv's configuration file. The default credentials apply only if the user has made no attempt
// to set others. Errors name the variable that the user set. configs are the paths of MinIO's
// configuration files, which are checked only for such an attempt.
func (p *plan) setRootCredentials(configs []string) error {
	user, password, err := p.vars.Credentials()
	if err != nil {
		return usageError{err}
	}
	attempts := maps.Clone(p.vars)
	for name, c := range map[string]*env.Credential{rootUser: &user, rootPassword: &password} {
		value, inFile := p.file[name]
		if !inFile || c.Value != "" {
			continue
		}
		if value == "" {
			attempts[name] = ""
		}
		*c, p.fromFile[name] = env.Credential{Value: value, Source: name}, true
	}
	if err := attempts.Incomplete(user, password); err != nil {
		if len(p.fromFile) > 0 {
			return usagef("%w (root-user and root-password in %s count as these variables)", err, p.vars["MINIKV_CONFIG"])
		}
		return usageError{err}
	}
	if user.Value == "" {
		for _, name := range configs {
			if err := refuseRootIn(name); err != nil {
				return err
			}
		}
		user.Value, password.Value = env.DefaultUser, env.DefaultPassword
	}
	if err := config.Check("root-user", user.Value); err != nil {
		return usagef("%s: %w", user.Source, err)
	}
	if err := config.Check("root-password", password.Value); err != nil {
		return usagef("%s: %w", password.Source, err)
	}
	if password.Value == env.DefaultPassword {
		p.note("the root password is the well-known default %s: set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD before others can reach this server", password.Value)
	}
	p.settings[rootUser], p.settings[rootPassword] = user.Value, password.Value
	return nil
}

// rootKeys matches root's credentials in MinIO's configuration file, outside comments.
var rootKeys = regexp.MustCompile(`(?im)^[^#\n]*\broot(User|Password)["']?\s*:`)

// refuseRootIn returns an error if MinIO's configuration file may set root's credentials.
func refuseRootIn(name string) error {
	if name == "" {
		return nil
	}
	const remedy = "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"
	text, err := os.ReadFile(name)
	if err != nil {
		return usagef("MinIO's configuration file may have root's credentials: %w; %s", err, remedy)
	}
	if rootKeys.Match(saved.Text(text)) {
		return usagef("%s has rootUser or rootPassword, but minikv does not use MinIO's configuration file; %s", name, remedy)
	}
	return nil
}
