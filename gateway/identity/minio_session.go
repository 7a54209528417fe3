package identity

// This file has what the store's setting MinIOAccess changes about temporary credentials.

import (
	"strings"

	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
)

// isLikeMinIO reports whether new grants give no more than they would on MinIO.
func (d *Draft) isLikeMinIO() (bool, error) {
	if d.dir.objects == nil {
		return false, nil
	}
	return d.dir.objects.IsLikeMinIO(d.ctx)
}

func (d *Draft) hasMinIOAccess() (bool, error) {
	if d.dir.objects == nil {
		return false, nil
	}
	settings, err := d.dir.objects.StoreSettings(d.ctx)
	return settings.MinIOAccess, err
}

// isPlaceholderRole reports whether AssumeRole ignores the ARN of a role, as MinIO does. An ARN
// with an account or a role's name of this store may be mistyped, and must not yield the caller's
// own permissions, which may exceed the role's.
func (d *Draft) isPlaceholderRole(arn string) (bool, error) {
	if !strings.HasPrefix(arn, "arn:aws:iam:") {
		return true, nil
	}
	if lenient, err := d.hasMinIOAccess(); !lenient {
		return false, err
	}
	accounts, err := d.allAccountIDs()
	if err != nil {
		return false, err
	}
	name := arn[strings.LastIndexAny(arn, "/:")+1:]
	for _, digits := range accounts {
		if strings.Contains(arn, digits) {
			return false, nil
		}
		if role, err := d.inAccount(digits).Named(object.KindRole, name); err != nil || role != nil {
			return false, err
		}
	}
	return true, nil
}

// allAccountIDs returns the 12-digit IDs of the configured and the stored accounts.
func (d *Draft) allAccountIDs() ([]string, error) {
	stored, err := d.accountsDraft().listAll(object.KindAccount)
	all := d.dir.settings.AccountIDs()
	for _, row := range stored {
		if account := d.dir.settings.ByID(row.Id); account != nil {
			all = append(all, account.AccountID)
		}
	}
	return all, err
}

// sessionPolicy returns the text that restricts a session without a role, whose caller may have
// written it for MinIO.
func (d *Draft) sessionPolicy(text string) (string, error) {
	if lenient, err := d.hasMinIOAccess(); !lenient {
		return text, err
	}
	if err := checkElements([]byte(text)); err != nil {
		return "", err
	}
	text = string(minioadmin.NormalizeUserPolicy([]byte(text)))
	return minioadmin.TranslatePolicy(text), nil
}
