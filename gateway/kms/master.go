package kms

import (
	"cmp"
	"context"
	"crypto/rand"
	"regexp"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ARN returns the ARN of a KMS key in an account. kind is "key" or "alias".
func ARN(region, accountID, kind, name string) string {
	return "arn:aws:kms:" + region + ":" + accountID + ":" + kind + "/" + name
}

// DefaultAlias is the alias of the store's default key, which has no row in the metadata and which
// all accounts may use.
const DefaultAlias = "aws/s3"

// KeyName returns the bare name or id in an ARN, alias or key id, without the prefix "key/" or
// "alias/".
func KeyName(name string) string {
	if strings.HasPrefix(name, "arn:") {
		name = name[strings.LastIndexByte(name, ':')+1:]
	}
	for _, kind := range []string{"key/", "alias/"} {
		if rest, ok := strings.CutPrefix(name, kind); ok {
			return rest
		}
	}
	return name
}

// accountOf returns the 12-digit account id in an ARN, or "" if name is not an ARN.
func accountOf(name string) string {
	if f := strings.Split(name, ":"); len(f) == 6 && f[0] == "arn" {
		return f[4]
	}
	return ""
}

// Master implements objects.Keys. A caller may use a key of its own account if its policies allow
// that. A caller that may not use a key does not learn whether the key exists.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/UsingKMSEncryption.html
func (k *Keys) Master(ctx context.Context, ask *objects.Ask, owner, name string, open bool) (string, error) {
	arn, missing, err := k.resolve(ctx, ask, owner, name, open)
	if err != nil || !missing {
		return arn, err
	}
	created, err := k.EnsureMaster(ctx, k.opt.Accounts.ByDigits(accountOf(arn)).CanonicalID, name, true)
	if err != nil {
		return "", err
	}
	return k.Master(ctx, ask, owner, created, open) // An operator may have created the key first.
}

// Check implements objects.Keys.
func (k *Keys) Check(ctx context.Context, ask *objects.Ask, owner, name string, open bool) (string, error) {
	arn, _, err := k.resolve(ctx, ask, owner, name, open)
	if err != nil || open {
		return arn, err
	}
	stored, inVault, err := k.resolveMaster(ctx, arn)
	if inVault { // Only the Vault knows its keys.
		_, err = k.opt.Vault.Encrypt(ctx, KeyName(stored), []byte{0})
	}
	return arn, err
}

// resolve returns the ARN of a key that the caller may use. creates is true for MinIO's key before
// the first write with it.
func (k *Keys) resolve(ctx context.Context, ask *objects.Ask, owner, name string, open bool) (arn string, creates bool, _ error) {
	if KeyName(name) == DefaultAlias {
		return "", false, nil
	}
	who := ask.Who
	account := accountOf(name)
	if account == "" {
		account = who.AccountID
	}
	if a := k.opt.Accounts.ByID(owner); account == "" && a != nil { // a service has no account, so use that of the bucket's owner
		account = a.AccountID
	}
	row, err := k.find(ctx, account, KeyName(name))
	if err != nil {
		return "", false, errs.Wrap("kms.Master", err)
	}
	arn = ARN(k.opt.Region, account, "key", KeyName(name))
	if row != nil {
		arn = ARN(k.opt.Region, account, "key", row.Id)
	}
	action := iam.Action("kms:GenerateDataKey")
	if open {
		action = "kms:Decrypt"
	}
	creates = row == nil && !open && k.isMinIOKey(account, KeyName(name))
	if !k.isAllowed(ask, account, arn, action, creates || row.GetImported() == fromMinIO) {
		err := errs.E("kms.Master", errs.AccessDenied, "%s may not use the key %s", who.ARN(), name)
		if who.AccountID == account { // only callers in the key's account get the detailed message
			err = errs.WrapKind("kms.Master", errs.AccessDenied, s3.Errorf(s3.CodeAccessDenied,
				"User: %s is not authorized to perform: %s on resource: %s", who.ARN(), action, name))
		}
		return "", false, err
	}
	switch {
	case row == nil && k.opt.Vault == nil && !creates:
		return "", false, s3.NewError(s3.CodeKMSNotFound, "Key '"+arn+"' does not exist")
	case row.GetDisabled():
		return "", false, s3.NewError(s3.CodeKMSDisabled, arn+" is disabled.")
	}
	return arn, creates, nil
}

func (k *Keys) isMinIOKey(account, name string) bool {
	isNamed := name != "" && name == k.opt.MinIOKey
	return isNamed && k.opt.Vault == nil && account == k.opt.RootAccount && k.opt.Accounts.ByDigits(account) != nil
}

// EnsureMaster implements objects.KeyCreator. With a Vault, it creates no key, because that would
// hide the Vault's key of the same name.
func (k *Keys) EnsureMaster(ctx context.Context, owner, name string, ofMinIO bool) (string, error) {
	const op = "kms.EnsureMaster"
	ctx, name = object.WithCaller(ctx, nil), KeyName(name)
	account := k.opt.Accounts.ByID(owner)
	if account == nil {
		return "", errs.E(op, errs.Unavailable, "the account that is to own the KMS key %s is not known", name)
	}
	for try := 1; ; try++ {
		q := &metapb.IdentitiesQuery{Account: owner, Kind: object.KindMaster, Name: name}
		a, err := k.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Identities{Identities: q}})
		switch rows := a.GetIdentities().GetRows(); {
		case err != nil:
			return "", errs.Wrap(op, err)
		case len(rows) > 0:
			return ARN(k.opt.Region, account.AccountID, "key", rows[0].Id), nil
		case k.opt.Vault != nil:
			return ARN(k.opt.Region, account.AccountID, "key", name), nil
		}
		row := &metapb.IdentityRow{
			Id: "KMS" + rand.Text()[:16], Kind: object.KindMaster, Account: owner, Name: name,
			CreatedMs: time.Now().UnixMilli(),
		}
		if ofMinIO {
			row.Imported = fromMinIO
		}
		change := &metapb.ChangeIdentity{Account: owner, Any: a.GetIdentities().GetAny(), Put: []*metapb.IdentityRow{row}}
		_, err = k.meta.Do(ctx, &metapb.Command{Op: &metapb.Command_ChangeIdentity{ChangeIdentity: change}})
		if !errs.Is(err, errs.Conflict) || try == triesMax {
			return ARN(k.opt.Region, account.AccountID, "key", row.Id), errs.Wrap(op, err)
		}
	}
}

// NameOf returns the name of the key for which Master has returned this ARN. For a Vault key or a
// deleted key, that is the last part of the ARN.
func (k *Keys) NameOf(ctx context.Context, arn string) (string, error) {
	row, err := k.find(ctx, accountOf(arn), KeyName(arn))
	return cmp.Or(row.GetName(), KeyName(arn)), err
}

// fromMinIO marks the row of a key that replaces one of MinIO. MinIO asks for no permission on a
// key, so its users' policies have none. Such a key needs no Allow, but a Deny applies.
const fromMinIO = "minio"

func (k *Keys) isAllowed(ask *objects.Ask, account, arn string, action iam.Action, needsNoAllow bool) bool {
	switch who := ask.Who; {
	case who == iam.Service, who == iam.OriginService, who == iam.ReplicationService, who == iam.LogService, who.ReadsEverything:
		return true
	case who == iam.Anonymous:
		return needsNoAllow
	case who.AccountID != account:
		return false
	}
	d := iam.DecideIdentity(&iam.Request{Who: ask.Who, Action: action, Name: arn, Facts: ask.Facts})
	return d.Allowed || (needsNoAllow && !d.Denied)
}

// find reads a KMS key by its id or name. It returns nil if the account has no such key.
func (k *Keys) find(ctx context.Context, accountID, name string) (*metapb.IdentityRow, error) {
	a := k.opt.Accounts.ByDigits(accountID)
	if a == nil {
		return nil, nil
	}
	for _, q := range []*metapb.IdentitiesQuery{
		{Account: a.CanonicalID, Ids: []string{name}},
		{Account: a.CanonicalID, Kind: object.KindMaster, Name: name},
	} {
		got, err := k.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Identities{Identities: q}})
		if err != nil {
			return nil, err
		}
		for _, row := range got.GetIdentities().GetRows() {
			if row.Kind == object.KindMaster {
				return row, nil
			}
		}
	}
	return nil, nil
}

// accountPrefix matches the ACCOUNT- prefix that the Vault's keys have for all accounts other than
// the root's.
var accountPrefix = regexp.MustCompile(`^[0-9]{12}-`)

// resolveMaster reports whether a master key is in the Vault, and returns the name under which its
// data keys are stored. For a Vault key, the stored name ends with the key's name in the Vault, so
// that a data key is always decrypted by the key that encrypted it. The name in the Vault is NAME
// for the account of the store's root, and ACCOUNT-NAME for every other account.
func (k *Keys) resolveMaster(ctx context.Context, master string) (stored string, inVault bool, err error) {
	if master == "" || k.opt.Vault == nil {
		return master, false, nil
	}
	account, name := accountOf(master), KeyName(master)
	// With a colon or slash in the name, KeyName could strip the ACCOUNT- prefix again.
	if account == "" || strings.ContainsAny(name, ":/") {
		return "", false, s3.NewError(s3.CodeKMSNotFound, "Key '"+master+"' does not exist")
	}
	row, err := k.find(ctx, account, name)
	if row != nil || err != nil {
		return master, false, err
	}
	if k.opt.RootAccount != "" && account != k.opt.RootAccount {
		return ARN(k.opt.Region, account, "key", account+"-"+name), true, nil
	}
	if accountPrefix.MatchString(name) {
		return "", false, s3.NewError(s3.CodeKMSNotFound, "Key '"+name+"' does not exist: names in the Vault that begin with 12 digits and a dash belong to other accounts")
	}
	return master, true, nil
}
