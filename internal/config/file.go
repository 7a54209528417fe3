package config

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/knadh/koanf/providers/rawbytes"
	"github.com/knadh/koanf/v2"
)

// fileSizeMax bounds a configuration file, in bytes.
const fileSizeMax = 1 << 20

// file is a configuration file, in which every value is a text as it is written: YAML would make of
// a key 0123456789 the number 123456789. That reading is typed.
type file struct {
	*koanf.Koanf
	typed *koanf.Koanf
	empty bool
}

// readFile reads a configuration file; "" is none.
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

// ReadAll reads a file of settings.
func ReadAll(name string) ([]byte, error) {
	r, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, fileSizeMax+1))
	if err == nil && len(b) > fileSizeMax {
		err = fmt.Errorf("%s is too large; allowed: at most %d bytes", name, fileSizeMax)
	}
	return b, err
}

// decoder is a koanf.Parser that only reads.
type decoder func(b []byte) (map[string]any, error)

func (d decoder) Unmarshal(b []byte) (map[string]any, error) { return d(b) }

func (d decoder) Marshal(map[string]any) ([]byte, error) { return nil, errors.ErrUnsupported }

// FileValues returns the settings of a configuration file by the names of their environment
// variables. The name "" is no file.
func FileValues(name string) (map[string]string, error) {
	f, err := readFile(name)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, s := range settings {
		if f.Exists(s.key) {
			values[s.Env()], _ = valueText(f.Get(s.key)) // Load reports what is no text
		}
	}
	return values, nil
}
