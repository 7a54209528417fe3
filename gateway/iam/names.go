package iam

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// StoredAccount is an account of the metadata by its 12 digits. They stand in its canonical id,
// too, so that who has one knows the other.
func StoredAccount(digits string) *Account {
	h := sha256.Sum256([]byte("minikv stored account " + digits))
	return &Account{AccountID: digits, CanonicalID: digits + hex.EncodeToString(h[:])[len(digits):], DisplayName: digits}
}

// IsStored reports whether a canonical id is that of an account of the metadata, which may have
// been removed. The other accounts come from the settings.
func IsStored(canonicalID string) bool { return storedAccount(canonicalID) != nil }

// accountDigits is how many digits an account id has.
const accountDigits = 12

// storedAccount finds an account of the metadata by its canonical id; nil: the id is not one of
// those.
func storedAccount(canonicalID string) *Account {
	if len(canonicalID) != 2*sha256.Size || strings.Trim(canonicalID[:accountDigits], "0123456789") != "" {
		return nil
	}
	if a := StoredAccount(canonicalID[:accountDigits]); a.CanonicalID == canonicalID {
		return a
	}
	return nil
}

// ARN is the name of something in an account. path begins and ends with a slash.
func ARN(accountID, kind, path, name string) string {
	if path == "" {
		path = "/"
	}
	return "arn:aws:iam::" + accountID + ":" + kind + path + name
}

// Managed are the policies that all accounts have, by ARN.
// Source: https://docs.aws.amazon.com/aws-managed-policy/latest/reference/policy-list.html
var Managed = map[string]string{
	managedPrefix + "AdministratorAccess": allowAll("*", "undo:*"),
	managedPrefix + "AmazonS3FullAccess":  allowAll("s3:*"),
	managedPrefix + "AmazonS3ReadOnlyAccess": `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
		`"Action":["s3:Get*","s3:List*","s3:Describe*"],"Resource":"*"}]}`,
	managedPrefix + "IAMFullAccess": allowAll("iam:*"),
	managedPrefix + "IAMReadOnlyAccess": `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
		`"Action":["iam:Get*","iam:List*","iam:GenerateCredentialReport","iam:SimulatePrincipalPolicy"],"Resource":"*"}]}`,

	// Those of MinIO that AWS has nothing like.
	managedPrefix + "writeonly":   allowAll("s3:PutObject", "s3:PutObjectTagging"), // there the one allows the other
	managedPrefix + "diagnostics": allowAll("admin:ServerInfo"),
}

const managedPrefix = "arn:aws:iam::aws:policy/"

func allowAll(actions ...string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` + strings.Join(actions, `","`) + `"],"Resource":"*"}]}`
}
