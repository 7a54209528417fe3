package command

import (
	"math"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

func newMv(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "mv SOURCE... TARGET", Short: "Move or rename objects and files",
		Long: "Copy as minikv cp does, and delete each source once its copy is complete. A source stays if it has " +
			"changed meanwhile, or if --no-clobber keeps its target. Directories stay too. A source and a target " +
			"that overlap are refused. An object keeps its KMS key, unless it moves to another bucket whose default " +
			"encryption names a key.\n\n" + maxDeleteHelp + "\n\n" + filterHelp + "\n\n" + partialHelp,
		Example: "  minikv mv s3://photos/cat.jpg s3://photos/2026/\n  minikv mv --recursive --no-clobber camera s3://photos/2026",
	}
	job := &objectcmd.Copy{Mode: objectcmd.Move}
	c.Flags().BoolVarP(&job.Recursive, "recursive", "r", false, "move everything in the folder or directory")
	bulk := &bulkCommand{doing: "moving", done: "moved"}
	bulk.addMaxDeleteFlag(c)
	e.addYesFlag(c, "a move to a new local path that looks like BUCKET/KEY")
	runCopy(e, c, job, math.MaxInt, bulk)
	return c
}
