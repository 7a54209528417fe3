package main

import (
	_ "embed"
	"io"
	"text/template"
)

//go:embed minikv.rb.tmpl
var formula string

// brewBlocks maps GOOS and GOARCH values to the names of Homebrew's conditional blocks.
var brewBlocks = map[string]string{"darwin": "on_macos", "linux": "on_linux", "arm64": "on_arm", "amd64": "on_intel"}

type (
	brewArchive struct{ On, URL, SHA256 string }
	brewSystem  struct {
		On       string
		Archives []brewArchive
	}
)

// formula writes minikv.rb, the formula for a Homebrew tap.
func (r *release) formula(all []target) error {
	text, err := template.New("minikv.rb").Parse(formula)
	if err != nil {
		return err
	}
	var systems []brewSystem
	for _, os := range []string{"darwin", "linux"} {
		s := brewSystem{On: brewBlocks[os]}
		for _, t := range all {
			if t.os != os {
				continue
			}
			name := r.archiveName(t) + ".tar.gz"
			checksum, err := fileSHA256(name)
			if err != nil {
				return err
			}
			s.Archives = append(s.Archives, brewArchive{brewBlocks[t.arch], r.downloadURL + "/" + name, checksum})
		}
		if s.Archives != nil {
			systems = append(systems, s)
		}
	}
	return create("minikv.rb", func(w io.Writer) error {
		return text.Execute(w, map[string]any{"Version": r.number, "Home": r.home, "Systems": systems})
	})
}
