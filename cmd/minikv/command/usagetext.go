package command

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// rootGroups lists the sections of minikv --help and their commands. A command that is in no
// section is listed under "Other".
var rootGroups = []struct{ title, commands string }{
	{"Server", "serve run status healthcheck"},
	{"Object", "ls du mb rb cp mv sync rm cat stat buckets bucket find zip presign table"},
	{"Key-Value", "put get delete range batch"},
	{"Soft Delete", "undelete undo snapshot diff"},
	{"Access Control", "user group key policy role account can"},
	{"Quota and Encryption", "usage quota kms keyring"},
	{"Migration", "import export origin"},
	{"Event and Replication", "watch notify replicate remote worker"},
	{"Cluster", "node disk pool storage convert rebalance raft metadata cert"},
	{"Backup and Maintenance", "repo backup restore resume verify repair compact job volume format store clock"},
	{"Monitoring", "trace top log metrics settings"},
	{"Diagnostic", "bench doctor"},
}

// CommandGroup is a section of subcommands in the help.
type CommandGroup struct {
	Title    string // empty if the subcommands are not grouped
	Commands []*cobra.Command
}

// CommandGroups returns the subcommands of c in the order of its help.
func CommandGroups(c *cobra.Command) []CommandGroup {
	rest := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool { return sub.Hidden })
	if len(rest) == 0 {
		return nil
	}
	if c.HasParent() {
		return []CommandGroup{{Commands: rest}}
	}
	var groups []CommandGroup
	for _, g := range rootGroups {
		group := CommandGroup{Title: g.title}
		for name := range strings.FieldsSeq(g.commands) {
			if i := slices.IndexFunc(rest, func(sub *cobra.Command) bool { return sub.Name() == name }); i >= 0 {
				group.Commands = append(group.Commands, rest[i])
				rest = slices.Delete(rest, i, i+1)
			}
		}
		groups = append(groups, group)
	}
	return append(groups, CommandGroup{"Other", rest})
}

// Keys of the flag annotations that groupFlags and typeFlags set.
const (
	groupAnnotation = "minikv_group"
	typeAnnotation  = "minikv_type"
)

// ConnectionGroup is the title of the flags that select a server and the credentials for it.
const ConnectionGroup = "Connection"

// groupFlags lists the named flags in a section of their own in the help.
func groupFlags(c *cobra.Command, title string, names ...string) {
	annotate(c, groupAnnotation, title, names)
}

// typeFlags makes the help show typ, such as size or path, instead of string as the type of the
// named flags.
func typeFlags(c *cobra.Command, typ string, names ...string) {
	annotate(c, typeAnnotation, typ, names)
}

func annotate(c *cobra.Command, key, value string, names []string) {
	for _, name := range names {
		if err := c.Flags().SetAnnotation(name, key, []string{value}); err != nil {
			panic(err) // the flag is not defined
		}
	}
}

// FlagGroup is a section of flags in the help.
type FlagGroup struct {
	Title string // empty for the flags that are in no group
	Flags []Flag
}

// Flag is a flag as the help shows it.
type Flag struct {
	*pflag.Flag
	Type    string // empty for a boolean flag
	Default string // empty if there is none
}

// FlagGroups returns the visible flags of c, except --help. The ungrouped flags come first, then
// the groups in the order of their first flags.
func FlagGroups(c *cobra.Command) []FlagGroup {
	groups := []FlagGroup{{}}
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		title := firstOf(f.Annotations[groupAnnotation])
		i := slices.IndexFunc(groups, func(g FlagGroup) bool { return g.Title == title })
		if i < 0 {
			i, groups = len(groups), append(groups, FlagGroup{Title: title})
		}
		groups[i].Flags = append(groups[i].Flags, describeFlag(f))
	})
	return slices.DeleteFunc(groups, func(g FlagGroup) bool { return len(g.Flags) == 0 })
}

func describeFlag(f *pflag.Flag) Flag {
	d := Flag{Flag: f, Default: f.DefValue}
	if f.Value.Type() != "bool" {
		typ, _ := pflag.UnquoteUsage(f)
		d.Type = cmp.Or(firstOf(f.Annotations[typeAnnotation]), typ)
	}
	if f.Value.Type() != "string" && slices.Contains([]string{"false", "0", "0s", "[]"}, f.DefValue) {
		d.Default = ""
	}
	return d
}

// usageText returns the part of a command's help that follows the description: usage, examples,
// subcommands and flags.
func usageText(c *cobra.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  %s\n", c.UseLine())
	if c.HasSubCommands() {
		fmt.Fprintf(&b, "  %s [command]\n", c.CommandPath())
	}
	if c.HasExample() {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", c.Example)
	}
	for _, g := range CommandGroups(c) {
		fmt.Fprintf(&b, "\n%s Commands:\n", cmp.Or(g.Title, "Available"))
		for _, sub := range g.Commands {
			fmt.Fprintf(&b, "  %-*s  %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}
	for _, g := range FlagGroups(c) {
		fmt.Fprintf(&b, "\n%s\n", strings.TrimSpace(g.Title+" Flags:"))
		writeFlags(&b, g.Flags)
	}
	if c.HasSubCommands() {
		fmt.Fprintf(&b, "\nUse \"%s [command] --help\" for more information about a command.\n", c.CommandPath())
	}
	return b.String()
}

func writeFlags(b *strings.Builder, flags []Flag) {
	names, width := make([]string, len(flags)), 0
	for i, f := range flags {
		short := "    "
		if f.Shorthand != "" {
			short = "-" + f.Shorthand + ", "
		}
		names[i] = strings.TrimRight("  "+short+"--"+f.Name+" "+f.Type, " ")
		width = max(width, len(names[i]))
	}
	for i, f := range flags {
		text := f.Usage
		if f.Default != "" && f.Value.Type() == "string" {
			text += " (default " + strconv.Quote(f.Default) + ")"
		} else if f.Default != "" {
			text += " (default " + f.Default + ")"
		}
		fmt.Fprintf(b, "%-*s  %s\n", width, names[i], text)
	}
}
