package minio

// This file handles the settings that keep MinIO's master key off the volume. Ignoring one of them
// would put ring.key beside the data.

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"minikv/cmd/minikv/command"
	"minikv/internal/minio/minioenv"
	"minikv/internal/minio/miniofolder"
)

var (
	// externalKMS lists the variables that name a key server.
	externalKMS = []string{"MINIO_KMS_KES_ENDPOINT", "MINIO_KMS_SERVER"}
	// obsoleteKMS lists those that only old releases of MinIO read.
	obsoleteKMS = []string{
		"MINIO_KMS_MASTER_KEY", "MINIO_KMS_MASTER_KEY_FILE", "MINIO_SSE_MASTER_KEY", "MINIO_SSE_MASTER_KEY_FILE",
		"MINIO_KMS_VAULT_ENDPOINT", "MINIO_SSE_VAULT_ENDPOINT",
	}
)

// kmsPlan says what locks the key ring.
type kmsPlan struct {
	key     string   // the value of minioenv.KMSKey, or ""
	only    bool     // whether the store must not create ring.key
	marks   bool     // whether the store gets command.KMSFile
	missing bool     // whether it has that file, but no key
	notes   []string // for the status
}

// planKMS sets p.kms. It refuses a new store that would be less protected than its settings say.
func (p *plan) planKMS() error {
	isNew := !p.storeHas("coordinator") && !p.storeHas("FOUNDED")
	createdWithKey := p.storeHas(command.KMSFile)
	key, err := p.readKMSKey()
	switch {
	case err != nil && (isNew || createdWithKey):
		return usageError{err}
	case err != nil:
		p.noteUnprotected(fmt.Sprintf("a setting that it cannot use (%v)", err))
		return nil
	case key != "":
		p.kms.key = key
		p.kms.marks = isNew || createdWithKey
		p.kms.only = p.kms.marks || p.takeover != nil
		return nil
	}
	p.kms.missing = createdWithKey
	return p.checkOtherKMS(isNew)
}

func (p *plan) readKMSKey() (string, error) {
	if p.takeover != nil {
		return p.takeover.secrets.KMSKey, nil
	}
	key, err := p.vars.OptionalKMSKey()
	if err != nil || key == "" {
		return "", err
	}
	_, _, err = miniofolder.ParseKMSKey(key)
	return key, err
}

func (p *plan) checkOtherKMS(isNew bool) error {
	var ignored []string
	for _, name := range slices.Concat(externalKMS, obsoleteKMS) {
		if p.vars[name] == "" {
			continue
		}
		if isNew && slices.Contains(externalKMS, name) {
			return usagef("%s: minikv cannot use this key server, and would keep its key beside the data. "+
				"Set %s, or remove the variable to accept that", name, minioenv.KMSKey)
		}
		ignored = append(ignored, name)
	}
	if ignored != nil {
		p.noteUnprotected(strings.Join(ignored, ", "))
	}
	return nil
}

func (p *plan) noteUnprotected(ignored string) {
	p.kms.notes = append(p.kms.notes, fmt.Sprintf("the store ignores %s, and relies on ring.key, with which the volume alone decrypts it. "+
		"To protect it, restart with a valid %s, and see minikv status", ignored, minioenv.KMSKey))
}

// storeHas reports whether any data directory has an entry of that name.
func (p *plan) storeHas(name string) bool {
	return slices.ContainsFunc(p.dataDirs(), func(dir string) bool {
		return isStore(dir) && exists(filepath.Join(dir, name))
	})
}
