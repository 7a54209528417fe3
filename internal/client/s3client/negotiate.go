package s3client

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
)

const (
	headerClass      = "X-Amz-Storage-Class"
	headerTags       = "X-Amz-Tagging"
	headerACL        = "X-Amz-Acl"
	headerRedirect   = "X-Amz-Website-Redirect-Location"
	headerEncryption = "X-Amz-Server-Side-Encryption"
	headerChecksum   = "X-Amz-Checksum-" // followed by the algorithm
)

// Negotiate calls send with u, without the optional features that the server is known to lack. send
// must pass its argument to Attempt, and may adapt it first.
//
// An error seldom names the feature that a server lacks. After a refusal, Negotiate therefore tries
// the upload without each feature that can explain it, then without each two, and so on. The first
// attempt that succeeds omits only features that the server has refused, and those are recorded.
func (b *Bucket) Negotiate(u *Upload, send func(*Upload) (Uploaded, error)) (done Uploaded, err error) {
	first := u
	for _, f := range u.features() {
		if b.known.skips(f) {
			first = first.without(f.kind)
		}
	}
	tried := map[Kind]bool{first.Omitted: true}
	reachedEnd := false
	for queue := []*Upload{first}; len(queue) > 0; {
		attempt := queue[0]
		queue = queue[1:]
		if done, err = send(attempt.clone()); err == nil {
			b.learnFrom(first, attempt)
			done.Omitted = attempt.Omitted
			return done, nil
		}
		suspects := suspectsOf(err)
		if suspects == 0 {
			break
		}
		// The server has accepted all but the completion, so the other trials would only send the data
		// again.
		if isFromCompletion(err) && !reachedEnd {
			queue, reachedEnd = nil, true
		}
		for _, f := range attempt.features() {
			if omitted := attempt.Omitted | f.kind; suspects&f.kind != 0 && !b.known.has(f) && !tried[omitted] {
				tried[omitted] = true
				queue = append(queue, attempt.without(f.kind))
			}
		}
	}
	return done, err
}

// suspectsOf returns the kinds of features whose lack can cause err.
func suspectsOf(err error) (suspects Kind) {
	switch code := Code(err); {
	case isFromCheck(err), errors.As(err, new(Final)):
		return 0
	case code == "InvalidStorageClass":
		return Class
	case code == "InvalidPart":
		return Checksum | UnevenParts
	case code == "MalformedXML", code == "XAmzContentChecksumMismatch":
		return Checksum
	case code == "AccessDenied", strings.Contains(code, "Acl"), code == "AccessControlListNotSupported":
		suspects = ACL
	case code == "MissingContentMD5":
		return digestless
	case refusesOption(err):
		suspects = Checksum | Class | Tags | ACL | Redirect | Encryption
		if !unsupported(err) {
			suspects |= digestless
		}
	}
	if isFromCompletion(err) {
		return suspects & Checksum
	}
	return suspects
}

func isFromCompletion(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.completing
}

// learnFrom records what the success of an attempt shows about the features of the first one.
func (b *Bucket) learnFrom(first, accepted *Upload) {
	// Even parts bring other changes with them, which prove nothing.
	var implied Kind
	if (accepted.Omitted&^first.Omitted)&UnevenParts != 0 {
		implied = Checksum | digestless
	}
	for _, f := range first.features() {
		switch {
		case f.kind&implied != 0:
		case f.kind&accepted.Omitted != 0:
			b.known.learn(f, false)
		case f.kind != digestless && f.kind != ACL: // Whether these are refused can depend on the object.
			b.known.learn(f, true)
		}
	}
}

// features returns the features that u uses and can do without.
func (u *Upload) features() (all []feature) {
	add := func(kind Kind, used bool, detail string) {
		if used && (u.Optional|digestless)&^u.Omitted&kind != 0 {
			all = append(all, feature{kind, detail})
		}
	}
	lacksMD5 := slices.ContainsFunc(u.Parts, func(p Part) bool { return !hasMD5(p.Digests) })
	add(digestless, lacksMD5 || (len(u.Parts) == 0 && !hasMD5(u.Digests)), "")
	checksum := u.checksumName()
	add(Checksum, checksum != "", checksum)
	add(Class, u.Header.Get(headerClass) != "", u.Header.Get(headerClass))
	add(Tags, u.Header.Get(headerTags) != "", "")
	add(ACL, u.Header.Get(headerACL) != "", u.Header.Get(headerACL))
	add(Redirect, u.Header.Get(headerRedirect) != "", "")
	add(UnevenParts, !areEven(u.Parts), "")
	add(Encryption, u.Header.Get(headerEncryption) != "", u.Header.Get(headerEncryption))
	return all
}

// checksumName describes the checksum that u sends, or is empty.
func (u *Upload) checksumName() string {
	if len(u.Parts) > 0 && u.ChecksumAlgorithm != "" {
		return "the " + u.ChecksumType + " checksum " + u.ChecksumAlgorithm + " for uploads in parts"
	}
	for _, name := range slices.Sorted(maps.Keys(u.Digests)) {
		if algorithm, ok := strings.CutPrefix(name, headerChecksum); ok {
			return "the checksum " + strings.ToUpper(algorithm)
		}
	}
	return ""
}

func (u *Upload) clone() *Upload {
	c := *u
	c.Header, c.Parts = mergeHeaders(u.Header), slices.Clone(u.Parts)
	return &c
}

// without returns a copy of u that does not use a kind of feature.
func (u *Upload) without(kind Kind) *Upload {
	c := u.clone()
	c.Omitted |= kind
	switch kind {
	case Checksum:
		c.ChecksumAlgorithm, c.ChecksumType = "", ""
		c.Digests = withoutHeaders(c.Digests, headerChecksum)
		for i, p := range c.Parts {
			c.Parts[i].Digests = withoutHeaders(p.Digests, headerChecksum)
		}
	case Class:
		c.Header.Del(headerClass)
	case Tags:
		c.Header.Del(headerTags)
	case ACL:
		c.Header.Del(headerACL)
	case Redirect:
		c.Header.Del(headerRedirect)
	case Encryption:
		c.Header = withoutHeaders(c.Header, headerEncryption)
	case UnevenParts:
		// The caller's digests and check are for its own parts, so computed digests take their place.
		c.Parts, c.Check = PartsOf(DefaultLayout(c.Size)), nil
		return c.without(Checksum).without(digestless)
	}
	return c
}

func withoutHeaders(h http.Header, prefix string) http.Header {
	h = h.Clone()
	maps.DeleteFunc(h, func(name string, _ []string) bool { return strings.HasPrefix(name, prefix) })
	return h
}
