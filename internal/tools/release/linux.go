package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// rpmArch maps GOARCH values to rpm's architecture names. dpkg uses the same names as Go.
var rpmArch = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

// pack builds the deb or rpm package that deploy/package/nfpm.yaml describes.
func (r *release) pack(format string, t target) error {
	number := r.fileNumber()
	name := fmt.Sprintf("minikv_%s_%s.deb", number, t.arch)
	if format == "rpm" {
		name = fmt.Sprintf("minikv-%s-1.%s.rpm", number, rpmArch[t.arch])
	}
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	at := func(path string) string { return filepath.Join(here, path) }
	cmd := exec.Command("go", "tool", "nfpm", "package", "--packager", format, "--target", at(filepath.Join(out, name)))
	cmd.Dir, cmd.Stderr = "deploy/package", os.Stderr
	cmd.Env = append(os.Environ(), "ARCH="+t.arch, "VERSION="+r.number, "HOMEPAGE="+r.home,
		"BINARY="+at(t.binary()), "SHARE="+at(share), "NOTICES="+at(notices))
	return cmd.Run()
}

// fileNumber returns the version for file names, with "-" in place of "~". GitHub replaces "~" in
// the names of uploaded files, which would then no longer match SHA256SUMS.
func (r *release) fileNumber() string { return strings.ReplaceAll(r.number, "~", "-") }
