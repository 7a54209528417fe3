package config

import (
	"errors"
	"fmt"
	"io"
	"os"

	"minikv/internal/textenc"

	"github.com/knadh/koanf/providers/rawbytes"
	"github.com/knadh/koanf/v2"
)

// fileSizeMax is the maximum size of a configuration file, in bytes.
const fileSizeMax = 1 << 20

// file is a parsed configuration file. The embedded Koanf has every value as the text that was
// written, because YAML would turn an access key 0123456789 into the number 123456789. The field
// typed has the values with YAML's usual types.
type file struct {
	*koanf.Koanf
	typed *koanf.Koanf
	empty bool
}

// readFile reads a configuration file. If name is empty, it returns a file without values.
func readFile(name string) (*file, error) {
	f := &file{Koanf: koanf.New("."), typed: koanf.New(".")}
	if name == "" {
		return f, nil
	}
	b, err := ReadAll(name)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	if err := f.typed.Load(rawbytes.Provider(b), decoder(decodeTyped)); err != nil {
		return nil, fmt.Errorf("config: %s is not YAML: %w", name, err)
	}
	if err := f.Load(rawbytes.Provider(b), decoder(Texts)); err != nil {
		return nil, fmt.Errorf("config: %s is not YAML: %w", name, err)
	}
	f.empty = len(f.Keys()) == 0
	return f, nil
}

// ReadAll returns the text of a file of settings, and refuses one that is larger than 1 MiB.
func ReadAll(name string) ([]byte, error) {
	r, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, fileSizeMax+1))
	if err != nil {
		return nil, err
	}
	if len(b) > fileSizeMax {
		return nil, fmt.Errorf("%s is too large; allowed: at most %d bytes", name, fileSizeMax)
	}
	return textenc.Decode(name, b)
}

// decoder is a koanf.Parser that can only unmarshal.
type decoder func(b []byte) (map[string]any, error)

func (d decoder) Unmarshal(b []byte) (map[string]any, error) { return d(b) }

func (d decoder) Marshal(map[string]any) ([]byte, error) { return nil, errors.ErrUnsupported }

// FileValues returns the settings in a configuration file, keyed by the names of their environment
// variables. If name is empty, there are no settings.
func FileValues(name string) (map[string]string, error) {
	f, err := readFile(name)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, s := range settings {
		if f.Exists(s.key) {
			values[s.Env()], _ = valueText(f.Get(s.key)) // Load reports values that are not text
		}
	}
	return values, nil
}
