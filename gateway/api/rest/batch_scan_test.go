package rest

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

// scanBatch knows every field, so that no usual batch falls back to decodeBatch.
func TestScanBatchReadsEveryField(t *testing.T) {
	var fields []string
	for field := range reflect.TypeFor[batchOp]().Fields() {
		fields = append(fields, fmt.Sprintf(`%q: %q`, field.Tag.Get("json"), field.Name))
	}
	list := "[{" + strings.Join(fields, ", ") + `}, {"value": "\"\u00e9\n"}]`
	for _, body := range []string{list, ` {"ops": ` + list + "}\r\n"} {
		text := []byte(body)
		want, err := decodeBatch(text)
		require.NoError(t, err)
		got, err := scanBatch(text)
		require.NoError(t, err)
		clear(text)
		require.Equal(t, want, got)
	}
}

// Whatever scanBatch accepts, decodeBatch accepts with the same result.
func FuzzScanBatch(f *testing.F) {
	for _, seed := range []string{
		`[{"op":"put","key":"a/long/enough/key","value":"x\n\"é\u00E9\/\b\ud83d\ude00"}, {"op":"get","version":"null"}]`,
		` {"ops": [{"op":"put","value_base64":"AAAA","if_match":"*","if_none_match":"*","content_type":"a/b"}]} `,
		`[{"from":"a","from":"b","value":"","value_base64":""}]`, `{"\u006fps":[{"k\u0065y":"k"}]}`,
		`[{"OP":"get"}]`, `[{"value":null}]`, `[null]`, `[]`, `{}`, `{"ops":[],"ops":[{}]}`, `{"Ops":[{}]}`,
		`[{},]`, `[{"op":"get",}]`, `[{}{}]`, `[{}`, `[{}]]`, `[{}] "`, `[{}][1`, "[{}]\x00", "[\f{}]",
		`[{"key":"\'"}]`, `[{"key":"\u12"}]`, "[{\"key\":\"\t\"}]", "[{\"key\":\"\\n\x1f\"}]", "[{\"key\":\"\x7f\"}]",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := scanBatch(text)
		if err != nil || !utf8.Valid(text) || checkText(text) != nil {
			return
		}
		want, err := decodeBatch(text)
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}

func BenchmarkParseBatch(b *testing.B) {
	op := `,{"op":"put","key":"bench/0000000000000001","value_base64":"` + strings.Repeat("Ab3x", 34) + `"}`
	text := []byte("[" + strings.Repeat(op, 1000)[1:] + "]")
	for name, parse := range map[string]func([]byte) ([]batchOp, error){"scan": scanBatch, "decode": decodeBatch} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, err := parse(text)
				require.NoError(b, err)
			}
		})
	}
}
