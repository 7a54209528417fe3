package command

import (
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"minikv/cmd/minikv/objectcmd"
)

const filterHelp = "As in aws s3, --exclude and --include match the whole name inside the folder, * also matches " +
	"slashes, and the last pattern that matches decides. As in rsync, excluding a folder excludes its contents, at any depth."

// patternFlag is --exclude or --include. Both add to one filter, because their order matters.
type patternFlag struct {
	filter  *objectcmd.Filter
	include bool
}

func (patternFlag) String() string             { return "" }
func (patternFlag) Type() string               { return "pattern" }
func (f patternFlag) Set(pattern string) error { return f.filter.Add(pattern, f.include) }

func addFilterFlags(c *cobra.Command, filter *objectcmd.Filter) {
	c.Flags().Var(patternFlag{filter, false}, "exclude", "leave out the names and folders that match, such as .git or '*.tmp'; may be repeated")
	c.Flags().Var(patternFlag{filter, true}, "include", "take the names that match despite an earlier --exclude; may be repeated")
}

// acceptFlagSpelling makes c accept another client's name for one of its flags.
func acceptFlagSpelling(c *cobra.Command, theirs, ours string) {
	normalize := c.Flags().GetNormalizeFunc()
	c.Flags().SetNormalizeFunc(func(f *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == theirs {
			name = ours
		}
		return normalize(f, name)
	})
}

func addReadableFlag(c *cobra.Command) *bool {
	return c.Flags().BoolP("human-readable", "H", false, "print sizes with units, such as 1.5 MiB, except in JSON")
}

func listedSize(size int64, readable bool) string {
	if readable {
		return bytesText(uint64(size))
	}
	return strconv.FormatInt(size, 10)
}
