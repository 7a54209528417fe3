package certs

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func caText(t testing.TB) string {
	ca, err := NewCA("", time.Now(), 0)
	require.NoError(t, err)
	return string(ca.Pair().Cert)
}

func TestSavedBundlesGiveTheCleanPool(t *testing.T) {
	a, b := caText(t), caText(t)
	alone, withSystem := x509.NewCertPool(), WithSystem.newPool()
	alone.AppendCertsFromPEM([]byte(a + b))
	withSystem.AppendCertsFromPEM([]byte(a + b))
	wide := func(s string) string { return strings.Join(strings.Split(s, ""), "\x00") }
	for name, text := range map[string]string{
		"clean":            a + b,
		"BOM":              "\ufeff" + a + b,
		"two BOMs":         "\ufeff" + a + "\ufeff" + b,
		"CRLF":             strings.ReplaceAll(a+b, "\n", "\r\n"),
		"CR":               strings.ReplaceAll(a+b, "\n", "\r"),
		"no last line end": strings.TrimSpace(a) + strings.TrimSpace(b),
		"comments":         "# Zürich\n" + a + "\nsubject=b\n" + b,
		"UTF-16LE":         "\xff\xfe" + wide(strings.ReplaceAll(a+b, "\n", "\r\n")) + "\x00",
		"UTF-16BE":         "\xfe\xff\x00" + wide(a+b),
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ca.crt")
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
			pool, err := LoadPool(file, WithoutSystem)
			require.NoError(t, err)
			require.True(t, pool.Equal(alone))
			for _, path := range []string{file, filepath.Dir(file)} {
				pool, err = SystemPoolWith(path)
				require.NoError(t, err)
				require.True(t, pool.Equal(withSystem), path)
			}
		})
	}
}

func TestBundleOfTwoEncodingsIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.crt")
	require.NoError(t, os.WriteFile(file, []byte(caText(t)+"\xff\xfe-\x00"), 0o600))
	_, err := LoadPool(file, WithoutSystem)
	require.ErrorContains(t, err, file+" is not text")
}

func TestDirectoryNamesACertificateThatIsNotText(t *testing.T) {
	ca := caText(t)
	der, _ := pem.Decode([]byte(ca))
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "folder"), 0o700))
	for name, content := range map[string]string{"ca.pem": ca, "ca.der": string(der.Bytes), ".DS_Store": "\x00\x00\x00\x01Bud1"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	want := WithSystem.newPool()
	want.AppendCertsFromPEM([]byte(ca))
	pool, err := SystemPoolWith(dir)
	require.NoError(t, err)
	require.True(t, pool.Equal(want))

	file := filepath.Join(dir, "other.crt")
	for name, content := range map[string]string{
		"Latin-1 comment":       "# Z\xfcrich\n" + ca,
		"UTF-16 without a mark": strings.Join(strings.Split(ca, ""), "\x00") + "\x00",
	} {
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		_, err := SystemPoolWith(dir)
		require.ErrorContains(t, err, file+" is not text; save it as UTF-8", name)
	}
}

func TestTextWithoutCertificateIsRefused(t *testing.T) {
	whole := caText(t)
	der, _ := pem.Decode([]byte(whole))
	for _, text := range []string{"", "\ufeff", "\x00\x00", whole[:200], string(der.Bytes)} {
		_, err := ParsePool(text, WithSystem)
		require.ErrorIs(t, err, ErrNoCertificate)
		require.Equal(t, text == "", CleanPEM(text) == "")
	}
}

func FuzzTextAfterACertificateKeepsIt(f *testing.F) {
	ca := caText(f)
	f.Add("\xff\xfe-\x00\r")
	f.Add(ca)
	f.Fuzz(func(t *testing.T, rest string) {
		_, err := ParsePool(ca+rest, WithoutSystem)
		require.NoError(t, err)
	})
}
