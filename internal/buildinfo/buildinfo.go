// Package buildinfo reports the version and commit of this build, through [Get] and [String]. The
// Makefile sets both with linker flags.
package buildinfo

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Version and Commit are set by the linker. If they are empty, Get uses the build information that
// the Go toolchain recorded.
var (
	Version = ""
	Commit  = ""
)

// Get returns the version and commit of this build. Neither is empty.
func Get() (version, commit string) {
	version, commit = Version, Commit
	info, ok := debug.ReadBuildInfo()
	if version == "" {
		version = "devel"
		if ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
			version = info.Main.Version
		}
	}
	if commit == "" {
		commit = "unknown"
		if ok {
			for _, s := range info.Settings {
				if s.Key == "vcs.revision" {
					commit = s.Value[:min(12, len(s.Value))]
				}
			}
		}
	}
	return version, commit
}

// String returns a one-line description of the build for display.
func String() string {
	v, c := Get()
	return fmt.Sprintf("minikv %s (commit %s, %s, %s/%s)", v, c, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
