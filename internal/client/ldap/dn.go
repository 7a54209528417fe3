package ldap

import (
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"minikv/internal/lazyregexp"
	"minikv/internal/lettercase"
)

// dnBytesMax limits the DNs that are parsed, since clients can send any text as one.
const dnBytesMax = 2048

var (
	attributeType = lazyregexp.New(`^[A-Za-z0-9][\w.-]*$`)
	// berValue matches a value in BER encoding, whose length field could demand gigabytes of memory.
	berValue = lazyregexp.New(`= *#`)
)

// parseDN parses a DN and folds its values. It returns nil if text is not a DN.
func parseDN(text string) *goldap.DN { return parseDNWith(text, Fold) }

func parseDNWith(text string, fold func(string) string) *goldap.DN {
	if len(text) > dnBytesMax || berValue.MatchString(text) {
		return nil
	}
	dn, err := goldap.ParseDN(text)
	if err != nil || len(dn.RDNs) == 0 {
		return nil
	}
	for _, rdn := range dn.RDNs {
		for _, a := range rdn.Attributes {
			if a.Value = fold(a.Value); a.Value == "" || !attributeType.MatchString(a.Type) {
				return nil
			}
		}
	}
	return dn
}

// Fold removes the differences that a directory may ignore in a name: letter case and white space.
func Fold(name string) string { return strings.ToLower(strings.Join(strings.Fields(name), " ")) }

// NormalizeDN returns the same text for all spellings of a DN, or "" if text is not a DN. The names
// of stored users and groups are derived from the result, so it must never change.
func NormalizeDN(text string) string {
	if dn := parseDN(text); dn != nil {
		return dn.String()
	}
	return ""
}

// ExactDN is like NormalizeDN, but folds only letter case, and so keeps apart DNs that only look
// alike. It returns other text unchanged. Stored names are derived from its result too.
func ExactDN(text string) string {
	if dn := parseDNWith(text, lettercase.Fold); dn != nil {
		return dn.String()
	}
	return text
}

// SameDN reports whether two DNs, as the directory spells them, name the same entry.
func SameDN(a, b string) bool { return a == b || ExactDN(a) == ExactDN(b) }

// FirstValue returns the folded value of a DN's first component, such as ann for uid=Ann,dc=org.
func FirstValue(text string) string {
	dn := parseDN(text)
	if dn == nil {
		return ""
	}
	byValue := func(a, b *goldap.AttributeTypeAndValue) int { return strings.Compare(a.Value, b.Value) }
	return slices.MinFunc(dn.RDNs[0].Attributes, byValue).Value
}

// within reports whether a DN is one of the bases, or lies below one.
func within(text, bases string) bool {
	dn := parseDN(text)
	return dn != nil && slices.ContainsFunc(splitBases(bases), func(text string) bool {
		base := parseDN(text)
		return base.Equal(dn) || base.AncestorOf(dn)
	})
}
