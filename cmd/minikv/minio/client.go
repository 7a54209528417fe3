package minio

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"minikv/cmd/minikv/minio/mc"
)

// fallbackConfigDirVariable is a variable of the image: the folder that mc uses if ~/.mc is of no
// use.
const fallbackConfigDirVariable = "MC_SPARE_CONFIG_DIR"

// runMC is `mc`. MinIO's images keep aliases in different folders: minio/mc in /root/.mc, and
// minio/minio in /tmp/.mc, which also works on a read-only root file system. This image stands for
// both, so it uses the one that is mounted, or else the one that it can create.
func runMC(args []string) int {
	if spare := os.Getenv(fallbackConfigDirVariable); spare != "" && os.Getenv("MC_CONFIG_DIR") == "" {
		home := os.Getenv("HOME")
		if !exists(filepath.Join(home, ".mc")) && (exists(spare) || unix.Access(home, unix.W_OK) != nil) {
			_ = os.Setenv("MC_CONFIG_DIR", spare) // it came from the environment, so it is valid
		}
	}
	return mc.Main(args)
}
