package iam

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// StoredAccount returns the Account for the 12-digit ID of an account that is stored in the
// metadata. Its canonical ID begins with those digits, so each ID can be derived from the other.
func StoredAccount(digits string) *Account {
	h := sha256.Sum256([]byte("minikv stored account " + digits))
	return &Account{AccountID: digits, CanonicalID: digits + hex.EncodeToString(h[:])[len(digits):], DisplayName: digits}
}

// IsStored reports whether a canonical ID belongs to an account that is, or once was, stored in the
// metadata, as opposed to a configured account. It checks only the form of the ID.
func IsStored(canonicalID string) bool { return storedAccount(canonicalID) != nil }

// accountDigits is the length of an account ID.
const accountDigits = 12

// storedAccount returns the stored account with a canonical ID, or nil if StoredAccount cannot have
// produced that ID.
func storedAccount(canonicalID string) *Account {
	if len(canonicalID) != 2*sha256.Size || strings.Trim(canonicalID[:accountDigits], "0123456789") != "" {
		return nil
	}
	if a := StoredAccount(canonicalID[:accountDigits]); a.CanonicalID == canonicalID {
		return a
	}
	return nil
}

// ARN returns the ARN of an IAM entity, such as a user or role. The path must begin and end with a
// slash; an empty path means "/".
func ARN(accountID, kind, path, name string) string {
	if path == "" {
		path = "/"
	}
	return "arn:aws:iam::" + accountID + ":" + kind + path + name
}

// Managed maps the ARN of each built-in managed policy, which every account can use, to its JSON.
//
// Source: https://docs.aws.amazon.com/aws-managed-policy/latest/reference/policy-list.html
var Managed = map[string]string{
	managedPrefix + "AdministratorAccess": allowAll("*", "undo:*"),
	managedPrefix + "AmazonS3FullAccess":  allowAll("s3:*"),
	managedPrefix + "AmazonS3ReadOnlyAccess": `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
		`"Action":["s3:Get*","s3:List*","s3:Describe*"],"Resource":"*"}]}`,
	managedPrefix + "IAMFullAccess": allowAll("iam:*"),
	managedPrefix + "IAMReadOnlyAccess": `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
		`"Action":["iam:Get*","iam:List*","iam:GenerateCredentialReport","iam:SimulatePrincipalPolicy"],"Resource":"*"}]}`,
	SelfService: `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
		`"Action":["iam:ChangePassword","iam:CreateAccessKey","iam:DeleteAccessKey","iam:GetUser","iam:ListAccessKeys","iam:UpdateAccessKey"],` +
		`"Resource":["arn:aws:iam::*:user/${minikv:SelfServiceUser}","arn:aws:iam::*:user/*/${minikv:SelfServiceUser}"]}]}`,

	// These built-in policies of MinIO have no equivalent on AWS.
	managedPrefix + "writeonly":   allowAll("s3:PutObject", "s3:PutObjectTagging"), // in MinIO, PutObject also allows tags
	managedPrefix + "diagnostics": allowAll("admin:ServerInfo"),
}

const managedPrefix = "arn:aws:iam::aws:policy/"

// SelfService is the ARN of the built-in policy that lets users manage their own access keys and
// password. SelfServiceKey is the variable with which it names the user. That has a value only for
// credentials that could not escape a restriction by creating an access key.
const (
	SelfService    = managedPrefix + "IAMUserSelfService"
	SelfServiceKey = "minikv:selfserviceuser"
)

func allowAll(actions ...string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` + strings.Join(actions, `","`) + `"],"Resource":"*"}]}`
}
