package main

import (
	"maps"
	"slices"
	"strconv"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// user is the user and group ID that runs the server. It is chosen so that it is unlikely to exist
// on the host.
const user = 65532

// spec defines the contents and configuration of an image, apart from the binary itself.
type spec struct {
	binary string            // path of the binary in the image
	links  map[string]string // maps the path of each symbolic link to its target
	files  func(arch string) ([]file, error)
	config v1.Config
}

// file is a file or directory in an image. The path of a directory ends with a slash.
type file struct {
	path  string
	mode  int64
	owner int
	data  []byte // nil for a directory
}

var specs = map[string]spec{
	"minikv": {binary: "usr/bin/minikv", config: v1.Config{
		User:       strconv.Itoa(user) + ":" + strconv.Itoa(user),
		WorkingDir: "/", // so that client commands find root's credentials in ./data
		Env: []string{
			"PATH=/usr/bin", "MINIKV_DATA=/data",
			"MINIKV_S3=:9000", "MINIKV_REST=:5000", // listen on all interfaces, which belong to the container
		},
		Entrypoint:   []string{"minikv"},
		Cmd:          []string{"serve"},
		ExposedPorts: map[string]struct{}{"9000/tcp": {}, "5000/tcp": {}},
		Volumes:      map[string]struct{}{"/data": {}},
		StopSignal:   "SIGTERM",
		Healthcheck: &v1.HealthConfig{
			Test: []string{"CMD", "minikv", "healthcheck"}, Interval: 5 * time.Second, Timeout: 10 * time.Second, StartPeriod: time.Minute, Retries: 3,
		},
	}},
	"minikv-minio": minio(),
}

func kinds() []string { return slices.Sorted(maps.Keys(specs)) }
