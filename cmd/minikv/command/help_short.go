package command

import (
	"slices"

	"github.com/spf13/cobra"
)

const helpAllFlag = "help-all"

// addHelpAll gives each command with a short help the flag that prints the complete one.
func addHelpAll(root *cobra.Command) {
	for _, c := range append(slices.Clone(root.Commands()), root) {
		if shortHelps[c.CommandPath()] == "" {
			continue
		}
		c.Flags().BoolFunc(helpAllFlag, "show the complete help", func(value string) error { return c.Flags().Set("help", value) })
		c.Flag(helpAllFlag).Hidden = true // The complete help need not lead to itself.
	}
}

// shortHelp returns the help of one screen for the two commands whose complete help takes many.
// --help-all and minikv help print everything.
func shortHelp(c *cobra.Command) (text string, ok bool) {
	viaHelpCommand := c.CalledAs() == ""
	if viaHelpCommand || c.Flags().Changed(helpAllFlag) {
		return "", false
	}
	text, ok = shortHelps[c.CommandPath()]
	return text, ok
}

// shortHelps have at most 23 lines, which leaves one for the prompt.
var shortHelps = map[string]string{
	"minikv": `minikv is an S3-compatible object store in one binary.

Usage: minikv COMMAND [flags]

  serve         Run a store that keeps its data
  run           Run a throwaway store, alone or around a test command
  status, top   Show the health and what to do, or the current load
  mb, rb        Create or delete a bucket
  bucket        Show or set versioning, expiry and public access
  ls, du        List buckets and objects, or add up their sizes
  cp, mv, sync  Copy, move or synchronize files and objects
  cat, presign  Print an object, or create a link to it
  rm, undelete  Delete objects, or bring them back
  user, key     Give an application a bucket, or disable a leaked key
  account       Manage the accounts of teams
  usage, quota  Show who fills the store, and limit it
  repo          Back up the whole store, and get objects back
  import        Copy buckets from MinIO, another S3 server or a directory

For one command, run minikv COMMAND --help.
For all commands and the exit codes, run minikv --help-all.
`,
	"minikv serve": `Run the server, with the S3 API, the REST API and the web console.

Usage: minikv serve [flags]

  --data PATH              data directory; repeat it for several disks
  --s3 ADDRESS             S3 API (127.0.0.1:9000); :9000 for all interfaces
  --rest ADDRESS           REST API, console and metrics (127.0.0.1:5000)
  --default-buckets NAMES  buckets to create at the start
  --acme.domain NAME       get a certificate for HTTPS automatically
  --tls-cert, --tls-key    use your own certificate for HTTPS
  --backup.to TARGET       make daily backups in a directory or at an S3 URL
  --backup.password-file   file with the passphrase of the backups
  --node, --cluster        run as a node of a cluster
  --config PATH            read the settings from a YAML file
  --dev                    use fixed credentials, on loopback only

Root's credentials are MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD. Without them,
the first start generates them, and stores them in the data directory.
If they are lost, set new ones and restart. No data depends on them.

Each flag is also a variable: --default-buckets is MINIKV_DEFAULT_BUCKETS.

For all settings, run minikv serve --help-all.
`,
}
