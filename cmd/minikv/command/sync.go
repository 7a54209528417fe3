package command

import (
	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

func newSync(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "sync SOURCE TARGET", Short: "Copy what is new or changed in a folder",
		Long: "Bring a folder or directory up to date with another, in one direction. Only an argument that begins " +
			"with s3:// is remote. A source and a target that overlap are refused.\n\n" +
			"Files and objects of the same size are compared by their contents. A record in the user's cache directory " +
			"spares later runs from reading the files that have not changed.\n\n" +
			"--delete then deletes what only the target has. It deletes nothing that is excluded, and nothing at " +
			"all unless the whole source was listed and copied. The dry run is --dry-run, not -n. " + maxDeleteHelp + "\n\n" +
			filterHelp + "\n\n" + partialHelp,
		Example: "  minikv sync pictures s3://photos/2026 --exclude '*.tmp'\n  minikv sync s3://photos/2026 pictures --delete --dry-run",
	}
	job := &objectcmd.Copy{Mode: objectcmd.Sync, Recursive: true}
	c.Flags().BoolVar(&job.Delete, "delete", false, "delete the files or objects that are only in the target")
	c.Flags().BoolVar(&job.Checksum, "checksum", false, "read all files of equal size, even those that an earlier run has found equal")
	bulk := &bulkCommand{doing: "copying", done: "copied"}
	bulk.addMaxDeleteFlag(c)
	e.addYesFlag(c, "--delete with -n, or with an empty source")
	runCopy(e, c, job, 2, bulk)
	c.Flag("dry-run").Usage = "list what would be copied and deleted, and change nothing"
	return c
}
