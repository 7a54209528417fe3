package replication

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/client/s3client"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A pair replicates neither the bucket's configuration nor users and keys. This file compares them
// between the sites. The sites exchange only fingerprints, so neither learns the name of a user or
// key that it does not already know.

// identity is a user, role, access key or KMS key of the bucket's account, which clients need at
// the standby after a switch.
type identity struct {
	kind identityKind
	name string
}

type identityKind struct {
	plural string
	list   iam.Action // the action that a caller needs to see the names
}

var (
	kindUser      = identityKind{"users", "iam:ListUsers"}
	kindRole      = identityKind{"roles", "iam:ListRoles"}
	kindAccessKey = identityKind{"access keys", "iam:ListAccessKeys"}
	kindKMSKey    = identityKind{"KMS keys", "kms:ListKeys"}
)

const (
	fingerprintLen = 16
	// comparedMax limits the identities that are compared, so that their fingerprints fit into one
	// request.
	comparedMax = 50_000
	namedMax    = 20 // names that one note lists
)

func fingerprint(b *metapb.BucketRow, kind, text string) []byte {
	h := hmac.New(sha256.New, b.Pair.GetState().GetId())
	fmt.Fprintf(h, "%s\x00%s", kind, text)
	return h.Sum(nil)[:fingerprintLen]
}

func (i identity) fingerprint(b *metapb.BucketRow) []byte {
	if i.kind == kindAccessKey {
		return fingerprint(b, i.kind.plural, i.name)
	}
	return fingerprint(b, i.kind.plural, strings.ToLower(i.name))
}

// identities returns the identities of an account that are neither disabled nor expired.
func (s *Service) identities(ctx context.Context, account string) (all []identity, err error) {
	if a := s.accounts.Configured(account); a != nil {
		all = append(all, identity{kindAccessKey, a.AccessKey})
	}
	for _, of := range []struct {
		row  uint32
		kind identityKind
	}{{object.KindAccount, kindAccessKey}, {object.KindUser, kindUser}, {object.KindRole, kindRole}, {object.KindMaster, kindKMSKey}} {
		q := &metapb.IdentitiesQuery{Account: account, Kind: of.row, MembersMax: new(uint32)}
		if of.row == object.KindAccount {
			q.Ids = []string{account}
		}
		for more := true; more; {
			a, err := s.readIdentities(ctx, q)
			if err != nil {
				return nil, err
			}
			keys := &metapb.IdentitiesQuery{Account: account}
			for _, row := range a.Rows {
				q.After = row.Name
				if row.Disabled {
					continue
				}
				keys.AccessKeys = append(keys.AccessKeys, row.AccessKeys...)
				if of.row != object.KindAccount {
					all = append(all, identity{of.kind, row.Name})
				}
			}
			more = a.Truncated
			if a, err = s.readIdentities(ctx, keys); err != nil {
				return nil, err
			}
			for _, key := range a.Keys {
				if !key.Disabled && (key.ExpiresMs == 0 || key.ExpiresMs > time.Now().UnixMilli()) {
					all = append(all, identity{kindAccessKey, key.AccessKey})
				}
			}
		}
	}
	return all, nil
}

func (s *Service) readIdentities(ctx context.Context, q *metapb.IdentitiesQuery) (*metapb.IdentitiesAnswer, error) {
	a, err := s.read(ctx, &metapb.Query{Q: &metapb.Query_Identities{Identities: q}})
	return a.GetIdentities(), err
}

// settingFingerprints returns a fingerprint for each part of a bucket's configuration that is set,
// keyed by the part's name.
func (s *Service) settingFingerprints(ctx context.Context, b *metapb.BucketRow) (map[string][]byte, error) {
	stored, err := metaquery.GetConfig(ctx, s.read, &metapb.GetConfigQuery{Bucket: b.Name})
	if err != nil {
		return nil, err
	}
	usage, err := s.read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Prefix: b.Name, Limit: 1}}})
	if err != nil {
		return nil, err
	}
	texts, neutral := map[string]string{}, s.neutralizer(b)
	for _, d := range stored.GetDocuments() {
		switch {
		case bucketconfig.TypeOf(d.Name) == nil, d.Name == bucketconfig.ImportRecordName:
		// Only the presence of replication rules is compared, because their remotes have different names
		// at each site.
		case d.Name == object.ReplicationDocument:
			texts[d.Name] = "some"
		default:
			texts[d.Name] = neutral.Replace(canonical(d.Document))
		}
	}
	if row := stored.GetBucket(); row.GetObjectLock() {
		texts["object lock"] = fmt.Sprint(row.Lock.GetMode(), row.Lock.GetDays(), row.Lock.GetYears())
	}
	if stored.GetBucket().GetDropsSlashes() {
		texts["dropping of leading slashes"] = "on"
	}
	for _, u := range usage.GetUsage().GetBuckets() {
		if bytes, objects := u.Usage.GetQuotaBytes(), u.Usage.GetQuotaObjects(); u.Bucket.GetName() == b.Name && bytes|objects != 0 {
			texts["quota"] = fmt.Sprint(bytes, objects)
		}
	}
	all := map[string][]byte{}
	for name, text := range texts {
		all[name] = fingerprint(b, name, text)
	}
	return all, nil
}

// neutralizer replaces the bucket's name and the ids of its account, which may differ between the
// sites, by placeholders.
func (s *Service) neutralizer(b *metapb.BucketRow) *strings.Replacer {
	local := []string{":::" + b.Name, ":::BUCKET", b.Owner, "OWNER"}
	if owner := s.accounts.ByID(b.Owner); owner != nil {
		local = append(local, ":"+owner.AccountID+":", ":ACCOUNT:")
	}
	return strings.NewReplacer(local...)
}

// canonical returns a JSON document in a normalized form, and any other document unchanged.
func canonical(document []byte) string {
	var v any
	if json.Unmarshal(document, &v) == nil {
		document, _ = json.Marshal(v) // cannot fail for a value that was just parsed
	}
	return string(document)
}

// AnswerCompare serves the other site's COMPARE request. It returns the fingerprints of the
// bucket's configuration, and those of the request's identities that this site lacks.
func (s *Service) AnswerCompare(ctx context.Context, b *metapb.BucketRow, q *standbypb.Request) (*standbypb.Response, error) {
	all, err := s.identities(ctx, b.Owner)
	if err != nil {
		return nil, err
	}
	here := map[string]bool{}
	for _, i := range all {
		here[string(i.fingerprint(b))] = true
	}
	a := &standbypb.Response{Lacking: slices.DeleteFunc(q.Identities, func(f []byte) bool { return here[string(f)] })}
	p, err := s.protectionOf(ctx, b)
	if err != nil {
		return nil, err
	}
	a.Protection = p.fingerprints()
	a.Settings, err = s.settingFingerprints(ctx, b)
	return a, err
}

// compareWithPeer requests the fingerprints of the other site's configuration, and which of the
// identities that site lacks.
func (s *standby) compareWithPeer(ctx context.Context, identities []identity) (*standbypb.Response, error) {
	q := &standbypb.Request{Operation: standbypb.Operation_COMPARE, State: s.bucket.Pair.GetState()}
	for _, i := range identities {
		q.Identities = append(q.Identities, i.fingerprint(s.bucket))
	}
	return s.peer.Call(ctx, q)
}

// setupNotes returns notes for users on the differences in the configuration of the two buckets. At
// the primary, the notes also name the identities that the standby lacks. If the comparison fails,
// the only note reports the failure.
func (s *standby) setupNotes(ctx context.Context) []string {
	notes, err := s.compareSetup(ctx)
	switch {
	case s3client.Status(err) == http.StatusNotImplemented:
		return []string{"the configuration, users and keys were not compared, because the other site runs an older release"}
	case err != nil:
		return []string{"the configuration, users and keys were not compared: " + errorText(err)}
	}
	return notes
}

func (s *standby) compareSetup(ctx context.Context) (notes []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var identities []identity
	if pairing.Sends(s.bucket.Pair.GetState()) {
		if identities, err = s.identities(ctx, s.bucket.Owner); err != nil {
			return nil, err
		}
	}
	if len(identities) > comparedMax {
		identities, notes = identities[:comparedMax], []string{fmt.Sprintf("only the first %d users and keys were compared", comparedMax)}
	}
	here, err := s.settingFingerprints(ctx, s.bucket)
	if err != nil {
		return nil, err
	}
	a, err := s.compareWithPeer(ctx, identities)
	if err != nil {
		return nil, err
	}
	return slices.Concat(notes, s.settingNotes(here, a.Settings), s.identityNotes(ctx, identities, a.Lacking)), nil
}

func (s *standby) settingNotes(here, there map[string][]byte) (notes []string) {
	var missing, different, extra []string
	for _, name := range slices.Sorted(maps.Keys(here)) {
		if theirs, found := there[name]; !found {
			missing = append(missing, name)
		} else if !bytes.Equal(here[name], theirs) {
			different = append(different, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(there)) {
		if here[name] == nil {
			extra = append(extra, name)
		}
	}
	note := func(format string, names []string) {
		if len(names) > 0 {
			notes = append(notes, fmt.Sprintf(format, s.remote.url(), listNames(names)))
		}
	}
	note("configuration that %s lacks: %s", missing)
	note("configuration that differs at %s: %s", different)
	note("configuration that only %s has: %s", extra)
	return notes
}

func (s *standby) identityNotes(ctx context.Context, all []identity, lacking [][]byte) (notes []string) {
	lacks, names := map[string]bool{}, map[identityKind][]string{}
	for _, f := range lacking {
		lacks[string(f)] = true
	}
	for _, i := range all {
		if lacks[string(i.fingerprint(s.bucket))] {
			names[i.kind] = append(names[i.kind], i.name)
		}
	}
	for _, kind := range []identityKind{kindUser, kindAccessKey, kindRole, kindKMSKey} {
		text := listNames(names[kind])
		if !s.mayList(ctx, kind) {
			text = fmt.Sprintf("%d (their names need %s in the bucket's account)", len(names[kind]), kind.list)
		}
		if len(names[kind]) > 0 {
			notes = append(notes, fmt.Sprintf("%s that %s lacks or has disabled: %s", kind.plural, s.remote.Endpoint, text))
		}
	}
	return notes
}

// mayList reports whether the caller of an operation may see the names of a kind of identity.
func (s *standby) mayList(ctx context.Context, kind identityKind) bool {
	r := iam.RequesterOf(ctx)
	if r == nil {
		return true
	}
	return r.Who.CanonicalID == s.bucket.Owner &&
		iam.DecideIdentity(&iam.Request{Who: r.Who, Action: kind.list, Name: "*", Facts: r.Facts}).Allowed
}

// listNames joins the first namedMax names with commas. It escapes special characters, because the
// names may come from the other site.
func listNames(names []string) string {
	var shown []string
	for _, name := range names[:min(len(names), namedMax)] {
		shown = append(shown, strings.Trim(strconv.Quote(name), `"`))
	}
	if len(names) > namedMax {
		shown = append(shown, fmt.Sprintf("and %d more", len(names)-namedMax))
	}
	return strings.Join(shown, ", ")
}
