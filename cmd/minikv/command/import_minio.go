package command

import (
	"os"
	"slices"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/transfer"
	minioenv "minikv/internal/minio/minioenv"
	"minikv/internal/minio/miniofolder"
)

// minioDrives returns the paths in --from and the arguments, if they are the drives of a MinIO
// deployment. It returns nil for any other source.
func minioDrives(from *otherStore, args []string) (paths []string, err error) {
	for _, arg := range append([]string{from.where}, args...) {
		paths = append(paths, minioenv.Expand(arg)...)
	}
	switch {
	// A directory inside a drive is refused when the drives are opened.
	case from.folder() && (slices.ContainsFunc(paths, miniofolder.IsDrive) || miniofolder.EnclosingDrive(from.where) != ""):
		return paths, nil
	case len(args) > 0:
		return nil, usagef("minikv import: unknown argument %q; only the drives of a MinIO server, which have .minio.sys/format.json, can follow --from", args[0])
	}
	return nil, nil
}

// importDrives implements minikv import for the drives of a MinIO deployment.
func importDrives(cmd *cobra.Command, e *env, conn *connection, paths []string, o transfer.Options) error {
	for _, name := range []string{"follow", "delete", "overwrite", "read-through"} {
		if cmd.Flag(name).Value.String() == "true" {
			return usagef("--%s does not go with MinIO's data folder: its keys are copied once, and only if this store does not have them", name)
		}
	}
	for _, name := range []string{"from-access-key", "from-secret-key", "from-profile", "from-ca-cert"} {
		if cmd.Flag(name).Changed {
			return usagef("--%s is for a server; for MinIO's data folder, set MINIO_ROOT_USER, MINIO_ROOT_PASSWORD and MINIO_KMS_SECRET_KEY as they were for MinIO", name)
		}
	}
	if cmd.Flag("versions").Changed && !o.Versions {
		return usagef("--versions=false does not go with MinIO's data folder: all versions are copied")
	}
	vars, err := minioenv.Read(os.Environ())
	if err != nil {
		return usageError{err}
	}
	secrets, err := vars.FolderSecrets()
	if err != nil {
		return usageError{err}
	}
	folder, err := miniofolder.Open(paths, secrets)
	if err != nil {
		return err
	}
	defer folder.Close()
	if folder.IsMoved() {
		return miniofolder.ErrMoved
	}
	ctx := cmd.Context()
	to, err := conn.openS3(ctx, o.Parallel)
	if err != nil {
		return err
	}
	return runAndReport(ctx, e, o, func(o transfer.Options) (*transfer.Transfer, error) {
		return transfer.NewFromMinIO(ctx, folder, secrets.RootUser, to, o)
	})
}
