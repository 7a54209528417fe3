package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// peers holds the other servers to compare with, by the names that -peers accepts. Each runs with
// its default durability, on loopback only, without telemetry or update checks. All but etcd are S3
// servers of one process.
var peers = map[string]spec{
	"minio":     {name: minioStore, bin: "minio", peer: startMinIO},
	"minio4":    {name: minio4Store, bin: "minio", peer: startMinIO, disks: 4},
	"seaweedfs": {name: "SeaweedFS", bin: "weed", peer: startSeaweedFS},
	"garage":    {name: garageStore, bin: "garage", peer: startGarage},
	"etcd":      {name: etcdStore, bin: "etcd", peer: startEtcd},
}

var minioEnv = []string{
	"MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secretKey,
	"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off",
	"MINIO_ROOTDRIVE_THRESHOLD_SIZE=1MiB", // the drives are directories on one file system
}

func startMinIO(_ context.Context, s *store) error {
	drives := "data"
	if s.disks > 0 {
		drives = fmt.Sprintf("data{1...%d}", s.disks)
	}
	addr := freeAddr()
	s.s3 = []string{"http://" + addr}
	return s.spawn(minioEnv, "server", "--quiet", "--address", addr, filepath.Join(s.dir, drives))
}

func startSeaweedFS(_ context.Context, s *store) error {
	config := fmt.Sprintf(`{"identities": [{"name": "root", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, accessKey, secretKey)
	if err := os.WriteFile(filepath.Join(s.dir, "s3.json"), []byte(config), 0o600); err != nil {
		return err
	}
	catalogPort := "0"
	if s.iceberg {
		s.catalog = "http://" + freeAddr()
		catalogPort = strings.TrimPrefix(s.catalog, "http://127.0.0.1:")
	}
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=1024",
		"-volume.max=64", "-filer", "-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json", "-s3.ip.bind=127.0.0.1",
		"-s3.localSocket=s3.sock", "-s3.port.iceberg=" + catalogPort,
	}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		addr := freeAddr()
		port := strings.TrimPrefix(addr, "127.0.0.1:")
		args = append(args, "-"+flag+"="+port)
		if role, ok := strings.CutSuffix(flag, ".port.grpc"); ok {
			s.sockets = append(s.sockets, "/tmp/seaweedfs-"+role+"-grpc-"+port+".sock")
		}
		s.s3 = []string{"http://" + addr} // The last port, s3.port, is the one that remains.
	}
	return s.spawn([]string{"TMPDIR=" + s.dir}, args...) // for its log files
}

func startGarage(ctx context.Context, s *store) error {
	addr := freeAddr()
	s.s3 = []string{"http://" + addr}
	if err := s.configureGarage(1, freeAddr(), addr); err != nil {
		return err
	}
	if err := s.spawn(nil, "-c", s.garageFile(), "server"); err != nil {
		return err
	}
	node, err := s.garage(ctx, "node", "id", "-q")
	if err != nil {
		return err
	}
	return s.applyGarageLayout(ctx, garageAssignment("local", node))
}

func (s *store) garageFile() string { return filepath.Join(s.dir, "garage.toml") }

func (s *store) configureGarage(replicas int, rpc, s3 string) error {
	config := fmt.Sprintf(`metadata_dir = "meta"
data_dir = "data"
replication_factor = %[4]d
rpc_bind_addr = %[1]q
rpc_public_addr = %[1]q
rpc_secret = %[2]q
[s3_api]
s3_region = "us-east-1"
api_bind_addr = %[3]q
`, rpc, secretKey, s3, replicas)
	return os.WriteFile(s.garageFile(), []byte(config), 0o600)
}

// garage repeats a command of Garage until it succeeds, and returns its output.
func (s *store) garage(ctx context.Context, args ...string) (string, error) {
	var out bytes.Buffer
	err := retry(ctx, func() error {
		out.Reset()
		cmd := exec.CommandContext(ctx, s.bin, append([]string{"-c", s.garageFile()}, args...)...)
		cmd.Dir, cmd.Env, cmd.Stdout = s.dir, []string{}, &out
		return s.onHost(cmd.Run)
	})
	if err != nil {
		return "", fmt.Errorf("garage %s %s: %w", args[0], args[1], err)
	}
	return strings.TrimSpace(out.String()), nil
}

// garageAssignment returns the command that gives a zone to a node of the form ID@ADDRESS.
func garageAssignment(zone, node string) []string {
	id, _, _ := strings.Cut(node, "@")
	return []string{"layout", "assign", "-z", zone, "-c", "100G", id}
}

// applyGarageLayout makes the assignments, and creates the access key.
func (s *store) applyGarageLayout(ctx context.Context, assignments ...[]string) error {
	for _, args := range append(assignments,
		[]string{"layout", "apply", "--version", "1"},
		[]string{"key", "import", "--yes", accessKey, secretKey},
		[]string{"key", "allow", "--create-bucket", accessKey},
	) {
		if _, err := s.garage(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// version returns the first line of the version output of the store's binary.
func (s spec) version(ctx context.Context) string {
	arg := "version"
	if name := filepath.Base(s.bin); s.peer != nil && name != "weed" {
		arg = "--version"
	}
	out, _ := exec.CommandContext(ctx, s.bin, arg).Output()
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.TrimSpace(line)
}
