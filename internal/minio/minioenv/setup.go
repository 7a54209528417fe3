package minioenv

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"strings"
)

// These are the data directories of MinIO's and Bitnami's images. In minikv's image, dataBitnami
// exists only if a volume is mounted there.
const (
	dataDefault = "/data"
	dataBitnami = "/bitnami/minio/data"
)

// driveVariables override the drives on the command line, in order of precedence.
var driveVariables = []string{"MINIO_ARGS", "MINIO_VOLUMES", "MINIO_ENDPOINTS"}

// Launch is what a server knows in addition to its variables. A client leaves it empty.
type Launch struct {
	Paths      []string // the arguments of "minio server"
	ConfigFile string   // --config
	ConfigDir  string   // --config-dir
	Stores     []string // the data directories in minikv's own settings
}

// Setup is the result of all sources of a server's settings.
type Setup struct {
	Vars Vars       // the variables that apply
	File ConfigFile // the values of --config that apply
	// Drives may be URLs, and contain ranges. DefaultDrive is set if no source has named them.
	Drives       []string
	DefaultDrive bool
	// Root comes from Vars. If it is empty, MinIORoot applies.
	Root Pair

	// MinIORoot is what MinIO would use. MinIOErr is set if it cannot be determined.
	MinIORoot Pair
	MinIOErr  error
}

// Resolve combines the variables with the other sources. The precedence is the one that
// TestSourcesMatchMinIO observes on a real MinIO.
func (v Vars) Resolve(l Launch) (*Setup, error) {
	s := &Setup{Vars: v}
	err := s.load(l)
	if err != nil {
		return nil, err
	}
	if s.Root.User, s.Root.Password, err = s.Vars.Credentials(); err != nil {
		return s, err
	}
	return s, s.checkLegacyStore(v, l)
}

// Local returns the setup of the server in this container, as far as the variables show it.
func (v Vars) Local() (*Setup, error) {
	return v.Resolve(Launch{Stores: strings.Fields(v["MINIKV_DATA"])})
}

// Keys returns the credentials with which a client can sign in as root.
func (s *Setup) Keys() (Pair, error) {
	if s.Root.IsEmpty() {
		return s.MinIORoot, s.MinIOErr
	}
	return s.Root, nil
}

func (s *Setup) load(l Launch) (err error) {
	if name := imageFile("config.env"); s.Vars[fileVariable] == "" && isFile(name) {
		all := maps.Clone(s.Vars)
		if err := all.addFile(name); err != nil {
			return err
		}
		s.Vars = all
	}
	if s.File, err = readConfigFile(cmp.Or(l.ConfigFile, s.Vars["MINIO_CONFIG"])); err != nil {
		return err
	}
	bitnami := s.findDrives(l.Paths)
	if len(s.Drives) == 0 {
		return fmt.Errorf("%s is set, but %s names no server", distributedMode, distributedNodes)
	}
	s.MinIORoot, s.MinIOErr = s.findMinIORoot(l.ConfigDir, bitnami)
	return nil
}

// findDrives sets s.Drives, and reports whether they have the layout of Bitnami's image.
func (s *Setup) findDrives(paths []string) (bitnami bool) {
	listed := strings.Fields(s.Vars.First(driveVariables...))
	switch {
	case len(s.File.drives()) > 0:
		s.Drives = s.File.drives()
	case len(listed) > 0:
		s.Drives = listed
	case s.Vars.On(distributedMode):
		s.Drives = s.Vars.distributedDrives()
		return true
	case len(paths) > 0:
		s.Drives = paths
	case s.Vars["MINIO_DATA_DIR"] != "":
		s.Drives = []string{s.Vars["MINIO_DATA_DIR"]}
		return true
	default:
		s.Drives, s.DefaultDrive = []string{defaultDrive()}, true
	}
	return strings.TrimSuffix(s.Drives[0], "/") == dataBitnami
}

// These variables configure the distributed mode of Bitnami's image.
const (
	distributedMode  = "MINIO_DISTRIBUTED_MODE_ENABLED"
	distributedNodes = "MINIO_DISTRIBUTED_NODES"
)

// distributedDrives returns URLs for the entries of distributedNodes, which may lack a path.
func (v Vars) distributedDrives() (urls []string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(",; \t\n", r) }
	for _, node := range strings.FieldsFunc(v[distributedNodes], isSeparator) {
		if !strings.Contains(node, "/") {
			node += cmp.Or(v["MINIO_DATA_DIR"], dataBitnami)
		}
		urls = append(urls, cmp.Or(v["MINIO_SCHEME"], "http")+"://"+node)
	}
	return urls
}

func defaultDrive() string {
	if exists(dataBitnami) {
		return dataBitnami
	}
	return dataDefault
}

func (s *Setup) findMinIORoot(configDir string, bitnami bool) (Pair, error) {
	if root, err := s.Vars.minioCredentials(); err != nil || !root.IsEmpty() {
		return root, err
	}
	if root := newPair(s.File.RootUser, s.File.RootPassword, s.File.name); !root.IsEmpty() {
		return root, nil
	}
	if s.File.mentionsRoot {
		return Pair{}, fmt.Errorf("%s: rootUser and rootPassword are empty, misspelled or not at the top level", s.File.name)
	}
	if root, err := readConfigDir(configDir); err != nil || !root.IsEmpty() {
		return root, err
	}
	if bitnami {
		return newPair(bitnamiUser, bitnamiPassword, defaultSource), nil
	}
	return newPair(DefaultUser, DefaultPassword, defaultSource), nil
}

// imageFile returns the path of a file that MinIO's image reads from its working directory without
// being told to. Outside the image, a file in the working directory may belong to anybody.
func imageFile(name string) string {
	if exists("/usr/bin/docker-entrypoint.sh") {
		return name
	}
	return "/" + name
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

func isFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.IsDir()
}
