package units

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "-0": 0, "+5": 5, "010": 10, "17B": 17, "4KiB": 4096, " 4 KiB ": 4096, "4\u00a0kib": 4096, "1kB": 1000, "1KB": 1000,
		"2G": 2e9, "2g": 2e9, "2Gi": 2 << 30, "100Gi": 100 << 30, "1.5TB": 15e11, "1.5 tb": 15e11, ".5Mi": 1 << 19, "0.1KiB": 102,
		"1.1GB": 11e8, "3TIB": 3 << 40, "2PiB": 2 << 50, "9223372036854775807": math.MaxInt64,
	} {
		got, err := ParseSize(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for text, reason := range map[string]string{
		"": "empty", "-1": "negative", "MiB": "one number and a unit", "0x10": "one number and a unit", "1G 2M": "one number",
		"1,5GB": "comma", "2X": `unit "X" is unknown`, "2iB": "unknown", "1.5": "needs a unit", "0.0001KB": "less than one byte",
		"9000000TiB": "8EiB or more", "9223372036854775808": "8EiB or more",
	} {
		_, err := ParseSize(text)
		require.ErrorContains(t, err, strconv.Quote(text)+" is not a size", text)
		require.ErrorContains(t, err, reason, text)
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, " 0 ": 0, "90m": 90 * time.Minute, "-1h": -time.Hour, "7d": 7 * day, "7D": 7 * day, "1d12h": 36 * time.Hour,
		"1d 12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "-2d": -2 * day, "2w": 14 * day, "10y": 3650 * day, "7 days": 7 * day,
		"1H30M": 90 * time.Minute, "30S": 30 * time.Second, "100MS": 100 * time.Millisecond, "5MIN": 5 * time.Minute,
	} {
		got, err := ParseDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for text, reason := range map[string]string{
		"": "empty", "30": "no unit", "1h30": "no unit", "d": "numbers with units", "1d-2h": "numbers with units", "1:30": "numbers with units",
		"1,5h": "comma", "3mo": `unit "mo" is unknown`, "6M": "minutes or months", "1y6M": "minutes or months", "300y": "292 years",
	} {
		_, err := ParseDuration(text)
		require.ErrorContains(t, err, strconv.Quote(text)+" is not a duration", text)
		require.ErrorContains(t, err, reason, text)
	}
}

// No input makes a parser panic, and every accepted value parses to the same result from its
// canonical form.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"1.5TB", "100Gi", "1d12h", "-0", "5.", "5.d", ".5 w", "9223372036854775807"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := ParseSize(text); err == nil {
			again, err := ParseSize(strconv.FormatInt(n, 10))
			require.NoError(t, err)
			require.Equal(t, n, again)
		}
		if d, err := ParseDuration(text); err == nil {
			again, err := ParseDuration(d.String())
			require.NoError(t, err)
			require.Equal(t, d, again)
		}
	})
}
