package minio

// This file handles the settings of MinIO that restrict access, and that minikv cannot enforce.

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"minikv/cmd/minikv/command"
	"minikv/internal/minio/minioenv"
	"minikv/internal/units"
	"minikv/internal/vfs"
)

const rootAccess = "MINIO_API_ROOT_ACCESS"

// restrictions lists the variables that restrict access unless they are unset or off.
var restrictions = []struct{ name, reason string }{
	{"MINIO_POLICY_PLUGIN_URL", noPlugin},
	{"MINIO_POLICY_OPA_URL", noPlugin},
	{"MINIO_IAM_OPA_URL", noPlugin},
	{"MINIO_WORM", "minikv protects objects only with object lock and policies"},
	{"MINIO_STS_DURATION", noLifetime},
	{"MINIO_IDENTITY_LDAP_STS_EXPIRY", noLifetime},
}

const (
	noPlugin   = "minikv evaluates policies itself, and asks no other server"
	noLifetime = "minikv has no such limit for temporary credentials"
)

// minioSetting returns the value that MinIO would use for a variable, which overrides the
// configuration on the drives. source describes it for messages.
func (p *plan) minioSetting(name string) (value, source string) {
	if value := p.setup.Vars[name]; value != "" || p.takeover == nil {
		return value, name
	}
	key := strings.ToLower(strings.TrimPrefix(name, "MINIO_"))
	return p.takeover.config[key], key + " in the configuration on MinIO's drives"
}

// rootIsOff reports whether MinIO would refuse root. It does so for every value but "on".
func (p *plan) rootIsOff() bool {
	value, _ := p.minioSetting(rootAccess)
	return value != "" && value != "on"
}

// checkRestrictions refuses the start if MinIO would enforce something that minikv cannot.
func (p *plan) checkRestrictions(boundToInterface bool) error {
	var found []string
	if p.rootIsOff() {
		_, source := p.minioSetting(rootAccess)
		found = append(found, source+" (minikv cannot turn root off; give root a secret password, and set "+rootAccess+"=on)")
	}
	for _, r := range restrictions {
		if value, source := p.minioSetting(r.name); value != "" && units.Choice(value) != "off" {
			found = append(found, fmt.Sprintf("%s (%s; to do without it, set %s=off)", source, r.reason, r.name))
		}
	}
	if boundToInterface || p.setup.Vars["MINIO_INTERFACE"] != "" {
		found = append(found, "--interface or MINIO_INTERFACE (remove it, and listen on the interface's address)")
	}
	hasTLS := p.certs != "" || p.vars["MINIKV_TLS_CERT"] != "" || p.file["MINIKV_TLS_CERT"] != "" || p.acmeDomain() != ""
	if strings.EqualFold(p.vars["MINIO_SCHEME"], "https") && !hasTLS {
		found = append(found, "MINIO_SCHEME=https (there is no certificate; put public.crt and private.key into /certs)")
	}
	if found != nil {
		return usagef("cannot enforce a setting that restricts access: %s", strings.Join(found, "; "))
	}
	return nil
}

// noteUnreadableConfig reports that the restrictions on MinIO's drives are unknown. Damage to
// MinIO's files must not stop a store that exists.
func (p *plan) noteUnreadableConfig(cause error) {
	p.note("ignoring any restrictions in the configuration on MinIO's drives, which cannot be read (%v)", cause)
}

// recordRules marks the open store as one that follows MinIO's rules. It runs before a new store
// gets its metadata.
func (p *plan) recordRules() error {
	if p.storeSettings.IsNew {
		if err := p.markStore(newStoreFile); err != nil {
			return err
		}
	}
	if p.kms.marks {
		if err := p.markStore(command.KMSFile); err != nil {
			return err
		}
	}
	return p.markStore(minioenv.RulesFile)
}

// markStore creates an empty file on each disk. One is enough, because the others may have failed.
func (p *plan) markStore(file string) (err error) {
	marked := false
	for _, dir := range p.dataDirs() {
		if !isStore(dir) {
			continue
		}
		name := filepath.Join(dir, file)
		if _, err = os.Stat(name); err != nil {
			err = vfs.AtomicWriteFile(vfs.OS(), name, nil, 0o600)
		}
		marked = marked || err == nil
	}
	if marked {
		return nil
	}
	return err
}
