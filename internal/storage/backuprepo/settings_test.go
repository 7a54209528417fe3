package backuprepo

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/storage/backuprepo/target"
)

func TestRetentionKeepsDaysWeeksAndMonths(t *testing.T) {
	keep, err := ParseRetention("Last=3, daily = 3,weekly=2,monthly=3,")
	require.NoError(t, err)
	var kept []Backup
	add := func(b Backup) (times []string) {
		kept = keep.apply(append(kept, b))
		for _, b := range kept {
			times = append(times, b.Trusted.Format("01-02 15"))
		}
		return times
	}
	end := time.Date(2026, 5, 15, 12, 0, 0, 0, time.UTC) // a Friday
	for at := end.AddDate(0, -6, 0); at.Before(end); at = at.Add(12 * time.Hour) {
		add(Backup{Trusted: at})
	}
	older := []string{"03-31 12", "04-30 12", "05-10 12", "05-13 12", "05-14 12"}
	require.Equal(t, append(older, "05-15 00", "05-15 12"), add(Backup{Trusted: end}))
	for day := range 100 {
		require.Subset(t, add(Backup{Trusted: end.AddDate(0, 0, day), Lacks: []string{"data"}}), append(older, "05-15 12"))
	}
	require.Subset(t, add(Backup{Trusted: end.AddDate(50, 1, 0)}), []string{"04-30 12", "05-14 12", "05-15 12"}, "a clock that is far ahead")
}

func TestAPassphraseIsTheSameInEveryEncoding(t *testing.T) {
	read := func(content string) (string, error) {
		file := filepath.Join(t.TempDir(), "passphrase")
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		return ReadPassphrase(file)
	}
	for _, content := range []string{"bär", "bär\n", "\ufeffbär \r\n\r\n", "ba\u0308r", "\xff\xfeb\x00\xe4\x00r\x00\r\x00\n\x00"} {
		got, err := read(content)
		require.NoError(t, err)
		require.Equal(t, "bär", got)
	}
	for content, cause := range map[string]string{"b\xe4r": "UTF-8", "\n": "must contain", strings.Repeat("x", 5000): "at most"} {
		_, err := read(content)
		require.ErrorContains(t, err, cause)
	}
}

func FuzzSettings(f *testing.F) {
	for _, s := range []string{"last=7,yearly=2", "5", "0", "last=1,last=2", "/mnt/backup", "https://host:9000/bucket/a/b/", "s3://bucket"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if keep, err := ParseRetention(s); err == nil {
			require.NotEmpty(t, keep.apply([]Backup{{}}))
		}
		if l, err := target.Parse(s); err == nil {
			require.NotEqual(t, filepath.IsAbs(l.Dir), l.Server != "" && l.Bucket != "")
		}
	})
}
