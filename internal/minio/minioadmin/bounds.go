package minioadmin

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// Limits on an archive. A small zip file can expand to a lot of text, and short JSON values take
// many times their length in memory once they are decoded.
const (
	archiveBytesMax = 64 << 20  // total uncompressed size of the files
	archiveFilesMax = 200_000   // number of files; a bucket has up to 11
	identitiesMax   = 100_000   // identities in one file
	valuesMax       = 1_000_000 // JSON values in all files except policies.json
	policyBytesMax  = 256 << 10 // size of one policy; the store's own limit is lower
	claimsMax       = 1000      // claims of one access key
	nameBytesMax    = 512       // length of an identity's name; LDAP names can be this long
	namesBytesMax   = 4 << 20   // total length of all names, which the import response repeats
	mappingBytesMax = 16 << 10  // length of the list of policy names of one user or group
)

// openArchive reads the directory of a zip file, and refuses an archive with too many files or
// bytes.
func openArchive(text []byte) (*zip.Reader, error) {
	// Every entry of a zip's central directory begins with this signature.
	if bytes.Count(text, []byte("PK\x01\x02")) > archiveFilesMax {
		return nil, fmt.Errorf("it has more than %d files", archiveFilesMax)
	}
	z, err := zip.NewReader(bytes.NewReader(text), int64(len(text)))
	if err != nil {
		return nil, fmt.Errorf("it is not a zip file: %w", err)
	}
	left := uint64(archiveBytesMax)
	for _, f := range z.File {
		if f.UncompressedSize64 > left {
			return nil, fmt.Errorf("its files hold more than %d MiB", archiveBytesMax>>20)
		}
		left -= f.UncompressedSize64
	}
	return z, nil
}

// checkValues refuses identity files that would take too much memory to decode.
func checkValues(files map[string][]byte) error {
	total := 0
	for path, text := range files {
		name, ok := strings.CutPrefix(path, identitiesDir)
		if !ok {
			continue
		}
		depth := 1
		if name == "minikv.json" { // This file nests its access keys in the field Keys.
			depth = 2
		}
		identities, values := countJSON(text, depth)
		if identities > identitiesMax {
			return fmt.Errorf("%s has more than %d entries: split the archive", name, identitiesMax)
		}
		if name != "policies.json" { // Policies are kept as raw JSON, not decoded.
			total += values
		}
	}
	if total > valuesMax {
		return fmt.Errorf("its files hold more than %d JSON values: split the archive", valuesMax)
	}
	return nil
}

// countJSON scans JSON text without decoding it. It returns the number of object members at the
// given nesting depth, and an upper bound on the number of values in all objects and arrays.
func countJSON(text []byte, depth int) (members, values int) {
	inString, at := false, 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			at++
			values++
		case c == '}' || c == ']':
			at--
		case c == ',':
			values++
		case c == ':' && at == depth:
			members++
		}
	}
	return members, values
}

// checkSizes refuses oversized names, policies and policy lists, so that an import does not have to
// parse them first.
func (x *Identities) checkSizes() error {
	if err := x.checkNames(); err != nil {
		return err
	}
	for name, text := range x.Policies {
		if len(text) > policyBytesMax {
			return fmt.Errorf("the policy %.128q has more than %d KiB", name, policyBytesMax>>10)
		}
	}
	names := 0
	for _, of := range []map[string]Mapping{x.UserPolicies, x.GroupPolicies, x.OtherPolicies} {
		for name, m := range of {
			if len(m.Policy) > mappingBytesMax {
				return fmt.Errorf("the names of the policies of %.128q have more than %d KiB", name, mappingBytesMax>>10)
			}
			names += strings.Count(m.Policy, ",")
		}
	}
	if names > valuesMax {
		return fmt.Errorf("it attaches more than %d policies: split the archive", valuesMax)
	}
	return nil
}

// checkNames refuses names that would make the response to an import too large. The response
// repeats the name of each identity, and of any user, group or policy that is missing for it.
func (x *Identities) checkNames() error {
	names := slices.Collect(maps.Keys(x.Policies))
	names = slices.AppendSeq(names, maps.Keys(x.Users))
	names = slices.AppendSeq(names, maps.Keys(x.Groups))
	names = slices.AppendSeq(names, maps.Keys(x.OtherPolicies))
	for _, mappings := range []map[string]Mapping{x.UserPolicies, x.GroupPolicies} {
		for name := range mappings {
			if strings.Contains(name, "=") { // a DN is not among the users and groups
				names = append(names, name)
			}
		}
	}
	keys := []map[string]ServiceAccount{x.Keys}
	if x.Own != nil {
		keys = append(keys, x.Own.Keys)
	}
	for _, of := range keys {
		for name, key := range of {
			names = append(names, name, key.Parent)
		}
	}
	total := 0
	for _, name := range names {
		if len(name) > nameBytesMax || strings.ContainsFunc(name, unicode.IsControl) {
			return fmt.Errorf("the name %.128q has more than %d bytes, or a control character", name, nameBytesMax)
		}
		total += len(name)
	}
	if total > namesBytesMax {
		return fmt.Errorf("its names have more than %d MiB: split the archive", namesBytesMax>>20)
	}
	return nil
}
