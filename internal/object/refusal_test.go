package object

import (
	"testing"

	"minikv/internal/errs"
)

// The error messages of refusals are a persistent format, so they must be parsed as the first
// release wrote them.
func TestRefusalMessagesAreParsed(t *testing.T) {
	for text, want := range map[string]Refusal{
		"part 7 has 5 bytes; all but the last need 5242880":           {Part: RefusedPart{Number: 7, Short: true, Size: 5}},
		"part 10000 is not there, or its ETag or checksum is another": {Part: RefusedPart{Number: 10000}},
		"part 2 has 0 bytes; all but the last need 5242880":           {Part: RefusedPart{Number: 2, Short: true}},
		"If-None-Match":                                          {Condition: IfNoneMatch},
		"x-amz-copy-source-if-match":                             {Condition: SourceIfMatch},
		"Invalid version id specified":                           {Version: true},
		"the upload's checksum type is COMPOSITE":                {ChecksumType: true},
		"Access Denied because object protected by object lock.": {Lock: true},
		"": {}, "invalid part": {}, "the parts are not in ascending order": {},
		"the CRC32 of the object is not the one given": {},
	} {
		if got := RefusalOf(errs.E("", errs.Invalid, "%s", text)); got != want {
			t.Errorf("%q: %+v", text, got)
		}
		if want.Part.Number > 0 && want.Part.String() != text {
			t.Errorf("%+v says %q, and was %q", want, want.Part, text)
		}
	}
	if text := RefuseChecksumType("COMPOSITE"); text != "the upload's checksum type is COMPOSITE" {
		t.Error(text)
	}
}
