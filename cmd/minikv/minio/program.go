// Package minio is a drop-in replacement for MinIO's programs, so that a compose file, chart or
// workflow needs only another image name. The binary is what it is called:
//
//	minio                 a server that is started as MinIO's
//	mc                    the client, as far as start scripts use it
//	curl                  asks a server of this machine, for health checks
//	docker-entrypoint.sh  finds out which of these is meant
//
// It is written from MinIO's documentation and from how people use these programs.
package minio

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"minikv/cmd/minikv/minio/curl"
	"minikv/cmd/minikv/minio/mc"
)

// Program is what the binary does under a name; nil: it is minikv.
func Program(path string) func(args []string) int {
	switch filepath.Base(path) {
	case "minio":
		return serve
	case "mc":
		return runMC
	case "curl":
		return curl.Main
	case "docker-entrypoint.sh":
		return entrypoint
	}
	return nil
}

// entrypoint is the entry point of the image, which stands for that of the server, whose commands
// are server and its flags, and for that of mc.
func entrypoint(args []string) int {
	switch command, afterFlags := commandOf(args); {
	case command == "" || command == "server" || command == "gateway":
		return serve(args)
	case afterFlags || mc.Has(command):
		return runMC(args)
	}
	if args[0] == "minio" {
		return serve(args[1:])
	}
	program, err := exec.LookPath(args[0])
	if err != nil { // a mistake, which the server explains
		return serve(args)
	}
	err = syscall.Exec(program, args, os.Environ())
	fmt.Fprintln(os.Stderr, program+":", err)
	return 126
}

// valueFlags are the flags of the server and of mc that may stand before a command and take a
// value.
var valueFlags = slices.Concat(unusedFlags, refusedFlags, []string{
	"address", "console-address", "certs-dir", "S", "config-dir", "C", "limit-upload", "limit-download", "resolve", "custom-header", "H",
})

// commandOf returns the first argument that is neither a flag nor a flag's value, or "".
func commandOf(args []string) (command string, afterFlags bool) {
	for i := 0; i < len(args); i++ {
		if !strings.HasPrefix(args[i], "-") {
			return args[i], i > 0
		}
		if slices.Contains(valueFlags, strings.TrimLeft(args[i], "-")) {
			i++
		}
	}
	return "", false
}
