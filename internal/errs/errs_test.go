package errs

import (
	"errors"
	"fmt"
	"testing"
)

// The text of a chain of errors names a kind only once, at the innermost error that has it.
func TestErrorTextShowsKindOnce(t *testing.T) {
	inner := E("vfs.LockDir", Conflict, "d is in use")
	for want, err := range map[string]error{
		"datadir.Open: vfs.LockDir: conflict: d is in use":                Wrap("datadir.Open", inner),
		"a: b: vfs.LockDir: conflict: d is in use":                        Wrap("a", Wrap("b", inner)),
		"datadir.Open: corrupt: d is damaged":                             Wrap("datadir.Open", E("", Corrupt, "d is damaged")),
		"a: unavailable: vfs.LockDir: conflict: d is in use":              WrapKind("a", Unavailable, inner),
		"a: unavailable: no such file":                                    WrapKind("a", Unavailable, errors.New("no such file")),
		"a: no such file":                                                 Wrap("a", errors.New("no such file")),
		"a: conflict: while it began: vfs.LockDir: conflict: d is in use": &Error{Op: "a", Kind: Conflict, Msg: "while it began", Cause: inner},
	} {
		if err.Error() != want {
			t.Errorf("%q, want %q", err, want)
		}
	}
}

func TestPlainOmitsOperationsAndKinds(t *testing.T) {
	inner := E("vfs.LockDir", Conflict, "d is in use")
	for want, err := range map[string]error{
		"d is in use (stop that pid)": Wrap("datadir.Open", fmt.Errorf("%w (stop that pid)", inner)),
		"open n1.key: file exists":    WrapKind("certs.SaveNode", Conflict, errors.New("open n1.key: file exists")),
		"cluster-tls: no such file":   Wrap("cluster-tls", WrapKind("secure.OpenSource", Invalid, errors.New("no such file"))),
		"d is in use\nstorage full":   errors.Join(inner, &Error{Kind: StorageFull}),
		"minikv.yaml: unknown key":    errors.New("minikv.yaml: unknown key"),
	} {
		if Plain(err) != want {
			t.Errorf("%q, want %q", Plain(err), want)
		}
	}
}
