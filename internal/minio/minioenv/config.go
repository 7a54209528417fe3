package minioenv

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"go.yaml.in/yaml/v3"

	"minikv/internal/textenc"
)

// ConfigFile is the YAML file that --config or MINIO_CONFIG names.
type ConfigFile struct {
	Address        string `yaml:"address"`
	ConsoleAddress string `yaml:"console-address"`
	CertsDir       string `yaml:"certs-dir"`
	RootUser       string `yaml:"rootUser"`
	RootPassword   string `yaml:"rootPassword"`
	Version        string `yaml:"version"`
	Pools          []pool `yaml:"pools"`

	Unused map[string]any `yaml:",inline"` // all other keys
	name   string
	// mentionsRoot is also set if the keys for root have another case or indentation.
	mentionsRoot bool
}

// rootKeys matches root's credentials in the file, outside comments.
var rootKeys = regexp.MustCompile(`(?im)^[^#\n]*\broot(User|Password)["']?\s*:`)

// pool is a list of drives. In version v2 of the file, the list is under the key args.
type pool []string

func (p *pool) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.SequenceNode {
		return node.Decode((*[]string)(p))
	}
	var v2 struct{ Args []string }
	err := node.Decode(&v2)
	*p = v2.Args
	return err
}

func (f ConfigFile) drives() (all []string) {
	for _, p := range f.Pools {
		all = append(all, p...)
	}
	return all
}

func readConfigFile(name string) (ConfigFile, error) {
	f := ConfigFile{name: name}
	if name == "" {
		return f, nil
	}
	text, err := textenc.ReadFile(name)
	if err != nil {
		return f, fmt.Errorf("MinIO's configuration file: %w", err)
	}
	f.mentionsRoot = rootKeys.Match(text)
	if yaml.Unmarshal(text, &f) != nil { // The error could quote a secret.
		return f, fmt.Errorf("%s is not a valid configuration file of MinIO; correct its YAML", name)
	}
	return f, nil
}

// readConfigDir returns root's credentials from config.json in dir, by default ~/.minio.
func readConfigDir(dir string) (Pair, error) {
	name := filepath.Join(dir, "config.json")
	if dir == "" {
		name = filepath.Join(os.Getenv("HOME"), "/.minio")
		if !exists(name) { // The user of a container may have no access to its home directory.
			return Pair{}, nil
		}
		name = filepath.Join(name, "config.json")
	}
	const remedy = "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"
	text, err := textenc.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return Pair{}, nil
	}
	if err != nil {
		return Pair{}, fmt.Errorf("config.json may have root's credentials: %w; %s", err, remedy)
	}
	var file struct {
		Credential struct{ AccessKey, SecretKey string }
	}
	if json.Unmarshal(text, &file) != nil { // The error could quote a secret.
		return Pair{}, fmt.Errorf("%s may have root's credentials, but is malformed; %s", name, remedy)
	}
	return newPair(file.Credential.AccessKey, file.Credential.SecretKey, name), nil
}
