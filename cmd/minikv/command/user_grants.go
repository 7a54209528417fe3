package command

// This file makes the policies of minikv user add --bucket. The first is the one that the console's
// form makes (grants.ts), so that the console can edit it.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
	"minikv/gateway/kms"
	"minikv/internal/client/s3client"
)

// grant is the access to one bucket or folder.
type grant struct {
	bucket   string
	folder   string // empty, or with a final slash
	readOnly bool
}

var accessSuffix = regexp.MustCompile(`(?i):(ro|rw)$`)

func parseGrant(text string) (grant, error) {
	suffix := accessSuffix.FindString(text)
	p, err := remotePath(strings.TrimSuffix(text, suffix))
	if err != nil {
		return grant{}, err
	}
	g := grant{bucket: p.Bucket, folder: p.Key, readOnly: strings.EqualFold(suffix, ":ro")}
	if strings.HasSuffix(g.folder, "*") || strings.HasPrefix(g.folder, "/") {
		return grant{}, fmt.Errorf("write a folder without a slash at its start or * at its end, such as %s/uploads", g.bucket)
	}
	if _, last := path.Split(g.folder); strings.Contains(last, ":") { // It may be a misspelled :ro.
		return grant{}, errors.New("write :ro for read-only access, or end a folder whose name has a colon with a slash")
	}
	if g.folder != "" && !strings.HasSuffix(g.folder, "/") {
		g.folder += "/"
	}
	return g, nil
}

// checkReadOnly refuses a read-only grant that another one would make writable.
func checkReadOnly(grants []grant) error {
	for _, g := range grants {
		covers := func(wide grant) bool {
			return !wide.readOnly && wide.bucket == g.bucket && strings.HasPrefix(g.folder, wide.folder)
		}
		if g.readOnly && slices.ContainsFunc(grants, covers) {
			return usagef("%s/%s cannot be read-only, because another --bucket allows writing to all of it", g.bucket, g.folder)
		}
	}
	return nil
}

type statement struct {
	Sid       string `json:",omitempty"`
	Effect    string
	Action    []string
	Resource  string
	Condition map[string]map[string]string `json:",omitempty"`
}

func policyOf(statements []statement) string {
	document := struct {
		Version   string
		Statement []statement
	}{"2012-10-17", statements}
	text, _ := json.MarshalIndent(document, "", "  ") // This cannot fail.
	return string(text)
}

var (
	specialInPolicy = regexp.MustCompile(`\$\{aws:[\w/]+\}|[*?$]`)
	wordOfSid       = regexp.MustCompile(`[A-Za-z0-9]+`)
)

// pattern returns the pattern for the keys in the folder.
func (g grant) pattern() string { return literalInPolicy(g.folder) + "*" }

// literalInPolicy escapes a name for a policy, except for variables that begin with "aws:".
func literalInPolicy(name string) string {
	return specialInPolicy.ReplaceAllStringFunc(name, func(special string) string {
		if len(special) > 1 {
			return special
		}
		return "${" + special + "}"
	})
}

// place returns the part of a statement's Sid that names the bucket and the folder.
func (g grant) place() string {
	const placeMax = 60
	var name strings.Builder
	for _, word := range wordOfSid.FindAllString(g.bucket+" "+g.folder, -1) {
		name.WriteString(strings.ToUpper(word[:1]) + word[1:])
	}
	return name.String()[:min(name.Len(), placeMax)]
}

func (g grant) statements(place string) []statement {
	allow := func(verb, resource, actions string) statement {
		return statement{Sid: verb + place, Effect: "Allow", Action: strings.Fields(actions), Resource: resource}
	}
	bucket := "arn:aws:s3:::" + g.bucket
	keys := bucket + "/" + g.pattern()
	locate := allow("Locate", bucket, "s3:GetBucketLocation s3:GetBucketVersioning")
	list := allow("List", bucket, "s3:ListBucket s3:ListBucketVersions")
	if g.folder != "" {
		list.Condition = map[string]map[string]string{"StringLike": {"s3:prefix": g.pattern()}}
	} else if !g.readOnly {
		locate.Action = append(locate.Action, "s3:ListBucketMultipartUploads")
	}
	all := []statement{locate, list, allow("Read", keys, "s3:GetObject s3:GetObjectVersion s3:GetObjectAttributes s3:GetObjectTagging")}
	if g.readOnly {
		return all
	}
	return append(all,
		allow("Write", keys, "s3:PutObject s3:PutObjectTagging s3:AbortMultipartUpload s3:ListMultipartUploadParts"),
		allow("Delete", keys, "s3:DeleteObject s3:DeleteObjectVersion"))
}

func accessPolicy(grants []grant) string {
	var all []statement
	taken := map[string]bool{}
	for _, g := range grants {
		place := g.place()
		for n := 2; taken[place]; n++ {
			place = g.place() + strconv.Itoa(n)
		}
		taken[place] = true
		all = append(all, g.statements(place)...)
	}
	return policyOf(all)
}

// grantPolicies returns the inline policies that give a user the grants, by name. A second policy
// allows the KMS keys with which the buckets encrypt by default.
func grantPolicies(ctx context.Context, conn *connection, cl *client.Client, grants []grant) (map[string]string, error) {
	if len(grants) == 0 {
		return nil, nil
	}
	if err := checkReadOnly(grants); err != nil {
		return nil, err
	}
	store, err := conn.openStore(ctx)
	if err != nil {
		return nil, objectError{err}
	}
	var keys []statement
	for _, g := range grants {
		arn, err := defaultKeyARN(ctx, cl, store.Bucket(g.bucket))
		switch {
		case s3client.Code(err) == "NoSuchBucket":
			fmt.Fprintf(conn.env.err, "minikv: warning: there is no bucket %s yet; minikv mb creates it\n", g.bucket)
		case s3client.Code(err) == "AccessDenied":
			return nil, objectError{fmt.Errorf("you may not read the default encryption of the bucket %s; if another account owns it, "+
				"add the user with credentials of that account: %w", g.bucket, err)}
		case err != nil:
			return nil, objectError{fmt.Errorf("cannot find out which KMS key the bucket %s needs: %w", g.bucket, err)}
		case arn != "" && g.readOnly:
			keys = append(keys, statement{Effect: "Allow", Action: []string{"kms:Decrypt"}, Resource: arn})
		case arn != "":
			keys = append(keys, statement{Effect: "Allow", Action: []string{"kms:Decrypt", "kms:GenerateDataKey"}, Resource: arn})
		}
	}
	policies := map[string]string{"bucket-access": accessPolicy(grants)}
	if len(keys) > 0 {
		policies["bucket-kms-keys"] = policyOf(keys)
	}
	return policies, nil
}

// defaultKeyARN returns the KMS key of a bucket's default encryption as a policy's resource, or ""
// if its use needs no permission.
func defaultKeyARN(ctx context.Context, cl *client.Client, bucket *s3client.Bucket) (string, error) {
	var encryption struct {
		Key string `xml:"Rule>ApplyServerSideEncryptionByDefault>KMSMasterKeyID"`
	}
	err := bucket.Properties(s3client.Entry{}, nil).Decode(ctx, "encryption", "ServerSideEncryptionConfiguration", &encryption)
	name := kms.KeyName(encryption.Key)
	if err != nil || name == "" || name == kms.DefaultAlias {
		return "", err
	}
	var found struct{ KeyMetadata identity.MasterKey }
	err = callAdmin(ctx, cl, "kms/DescribeKey", request{"KeyId": name}, &found)
	if exitCode(err) == ExitNotFound { // A key in Vault has no other ID than its name.
		return kms.ARN("*", "*", "key", literalInPolicy(name)), nil
	}
	return found.KeyMetadata.Arn, err
}
