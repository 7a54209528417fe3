package transfer

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Names of files for keys. What a file can't be named stands as %XX, as in a URL. Further names
// begin their last part with a percent sign and no such digits, so that no key can have them:
//
//	%             the empty name, as in a//b and a/
//	NAME%+        the folder NAME, where a file has that name
//	NAME%=        the file NAME, where a folder has that name
//	NAME%~        the beginning of names that are too long for one
//	NAME%meta     what is known of the file beside its bytes
//	%minikv.json  says that names are to be read like this
const (
	emptyName    = "%"
	dirSuffix    = "%+"
	fileSuffix   = "%="
	longSuffix   = "%~"
	metaSuffix   = "%meta"
	manifestName = "%minikv.json"
	tempPrefix   = "%temp-"
)

// nameMax leaves room for suffixes in the 255 bytes that file systems take.
const nameMax = 200

// escapeName gives the names of one part of a key: nearly always one.
func escapeName(part string) (names []string) {
	var b strings.Builder
	for i := 0; i < len(part); {
		r, size := utf8.DecodeRuneInString(part[i:])
		piece := part[i : i+size]
		if r < ' ' || r == 0x7f || r == '%' || r == utf8.RuneError && size == 1 {
			piece = fmt.Sprintf("%%%02X", part[i])
		}
		b.WriteString(piece)
		if b.Len() >= nameMax { // so all keys that begin like this are in one folder, in their order
			names = append(names, b.String()+longSuffix)
			b.Reset()
		}
		i += size
	}
	last := b.String()
	switch last {
	case "":
		last = emptyName
	case ".", "..":
		last = strings.ReplaceAll(last, ".", "%2E")
	}
	return append(names, last)
}

// unescapeName is the inverse for one name; ends says that its part of the key ends with it.
func unescapeName(name string) (part string, ends bool, err error) {
	ends = true
	for _, suffix := range []string{dirSuffix, fileSuffix, longSuffix} {
		if n, ok := strings.CutSuffix(name, suffix); ok {
			name, ends = n, suffix != longSuffix
			break
		}
	}
	if name == emptyName {
		return "", ends, nil
	}
	var b strings.Builder
	for i := 0; i < len(name); i++ {
		if name[i] != '%' {
			b.WriteByte(name[i])
			continue
		}
		if i+3 > len(name) {
			return "", false, fmt.Errorf("%q is no name that minikv export gives", name)
		}
		c, err := strconv.ParseUint(name[i+1:i+3], 16, 8)
		if err != nil {
			return "", false, fmt.Errorf("%q is no name that minikv export gives", name)
		}
		b.WriteByte(byte(c))
		i += 2
	}
	return b.String(), ends, nil
}
