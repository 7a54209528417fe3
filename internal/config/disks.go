package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"minikv/internal/object"
)

const (
	dataKey  = "data"
	pathsKey = "disks.paths"
)

// The values of the setting "code" other than an erasure code K+M.
const (
	CodeAuto = "auto"
	CodeOff  = "off"
)

// Disks are the settings of a process with several data directories.
type Disks struct {
	Paths   []string // all data directories if there are several; Config.Data is the first
	Shared  bool     // allows several data directories on one file system
	Lost    []string // IDs or paths of lost disks, which startup does not wait for
	Timeout time.Duration
	Code    string // erasure code of a new store: CodeAuto, CodeOff or K+M
	// CodeMinSize is the size in bytes of the smallest blob that is erasure-coded, or 0 for auto.
	CodeMinSize int64
}

var diskSettings = []*setting{
	{key: pathsKey, typ: "list", def: "", group: groupStore, allowed: "paths, separated by commas",
		usage: "data directories, one on each disk, in place of data; for the environment, where data cannot be repeated",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Disks.Paths }, func(s string) ([]string, error) { return parseList(s), nil })},
	{key: "disks.shared", typ: "bool", def: "false", group: groupStore, allowed: allowedBool,
		usage: "allow several data directories on one file system, and create missing ones at the first start; for tests, because they fail together",
		set:   fieldSetter(func(c *Config) *bool { return &c.Disks.Shared }, parseBool)},
	{key: "disks.lost", typ: "list", def: "", group: groupStore, allowed: "disk ids or paths, separated by commas",
		usage: "permanently lost disks, for one start with half of the disks or fewer",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Disks.Lost }, func(s string) ([]string, error) { return parseList(s), nil })},
	{key: "disks.timeout", typ: "duration", def: "30s", group: groupStore, allowed: "a duration from 1s to 1m",
		usage: "with several disks, time after which a disk that does not complete an operation counts as failed",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.Disks.Timeout }, durationIn(time.Second, time.Minute))},
	{key: "code", typ: "string", def: CodeAuto, group: groupStore,
		allowed: "auto, off, or K+M such as 4+2, with K at least 2, M from 1 to 4 and at most K, and K+M at most 16",
		usage:   "erasure code of a new store; auto chooses one for a single process with 4 or more disks, and off keeps replicas. A new cluster waits for K+M disks; set it on every node",
		set:     fieldSetter(func(c *Config) *string { return &c.Disks.Code }, parseCode)},
	{key: "code-min-size", typ: "size", def: "auto", group: groupStore, allowed: "auto (64KiB for each data piece, which is also the least) or a size from 128KiB to 8MiB",
		usage: "smallest blob that uploads and conversions erasure-code, unless it has the full blob.size; smaller ones are replicated. Set it on every gateway",
		set:   fieldSetter(func(c *Config) *int64 { return &c.Disks.CodeMinSize }, sizeIn(128<<10, 8<<20, true))},
}

func init() {
	settings = slices.Insert(settings, slices.IndexFunc(settings, func(s *setting) bool { return s.group == groupStore }), diskSettings...)
}

// DataPaths returns all data directories.
func (c *Config) DataPaths() []string {
	if len(c.Disks.Paths) > 0 {
		return c.Disks.Paths
	}
	return []string{c.Data}
}

// NamesCode reports whether Code is K+M, and neither auto nor off.
func (d Disks) NamesCode() bool {
	_, err := object.ParseCode(d.Code)
	return err == nil
}

func parseCode(s string) (string, error) {
	if word, err := oneOf(CodeAuto, CodeOff)(s); err == nil {
		return word, nil
	}
	if code, err := object.ParseCode(s); err != nil || s != code.String() {
		return "", errValue
	}
	return s, nil
}

// pathsFlag is the value of --data, which can be repeated. Unlike a list flag, it never splits a
// path at commas.
type pathsFlag struct {
	def   string
	paths []any
}

func (p *pathsFlag) Set(s string) error { p.paths = append(p.paths, s); return nil }
func (p *pathsFlag) Type() string       { return "string" }

func (p *pathsFlag) String() string {
	if len(p.paths) == 0 {
		return p.def
	}
	return p.paths[0].(string)
}

// flagValue returns the text of a flag, or the list of paths if --data was repeated.
func flagValue(f *pflag.Flag) any {
	if p, ok := f.Value.(*pathsFlag); ok && len(p.paths) > 1 {
		return p.paths
	}
	if list, ok := f.Value.(pflag.SliceValue); ok { // a flag of another command than serve
		var values []any
		for _, v := range list.GetSlice() {
			values = append(values, v)
		}
		return values
	}
	return f.Value.String()
}

// dataList returns the paths in the value of the setting data, or nil unless that value is a list
// of non-empty strings.
func dataList(value any) (paths []string) {
	list, _ := value.([]any)
	for _, v := range list {
		path, ok := v.(string)
		if !ok || path == "" {
			return nil
		}
		paths = append(paths, path)
	}
	return paths
}

// resolveDataPaths chooses the data directories from the settings data and disks.paths. The
// argument data has the paths of the former if it is a list. The setting from the source with the
// higher precedence wins. Within one source disks.paths wins, because container images set
// MINIKV_DATA.
func (c *Config) resolveDataPaths(data []string, sources []source) {
	lastSource := func(key string) (n int) {
		for i, s := range sources {
			if s.values.Exists(key) {
				n = i + 1
			}
		}
		return n
	}
	for _, s := range sources[:max(lastSource(dataKey)-1, 0)] {
		if len(dataList(s.values.Get(dataKey))) > 1 {
			c.warn("data: the list of disks in %s is not used, because data is set by %s", s.name, c.sources[dataKey])
		}
	}
	switch paths := c.Disks.Paths; {
	case len(paths) > 0 && lastSource(pathsKey) >= lastSource(dataKey):
		if lastSource(dataKey) > 0 && !slices.Contains(paths, c.Data) {
			c.warn("data: %q from %s is not used, because %s is set", c.Data, c.sources[dataKey], pathsKey)
		}
		c.Data = paths[0]
	case len(paths) > 0:
		c.warn("%s: not used, because data is set by %s", pathsKey, c.sources[dataKey])
		fallthrough
	default:
		c.Disks.Paths = data
		if len(data) > 1 {
			c.texts[dataKey] = strings.Join(data, ", ")
		} else if strings.Contains(c.Data, ",/") {
			c.warn("data: %q is used as one directory; for several disks, repeat --data or set %s", c.Data, findSetting(pathsKey).Env())
		}
	}
}

func (c *Config) validateDisks() error {
	for i, path := range c.Disks.Paths {
		if slices.Contains(c.Disks.Paths[:i], path) {
			return fmt.Errorf("data: %q is listed twice; allowed: each directory once", path)
		}
	}
	if len(c.Disks.Paths) > 1 && !c.Has(RoleVolume) {
		return fmt.Errorf("data: %d directories on a node without the role volume; allowed: one", len(c.Disks.Paths))
	}
	return nil
}
