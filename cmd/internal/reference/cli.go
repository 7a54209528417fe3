package main

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/command"
)

var exitCodes = []string{
	command.ExitOK:           "Success.",
	command.ExitError:        "A failure that has no code of its own.",
	command.ExitUsage:        "Invalid arguments, flags, environment variables or configuration.",
	command.ExitNotFound:     "The key, bucket, user or other resource does not exist.",
	command.ExitPrecondition: "A precondition such as `--if-match` failed.",
	command.ExitUnavailable: "The server is unreachable or temporarily unavailable; try again. For `status`: some or all " +
		"requests fail. For `verify`: object data is lost or wrong.",
	command.ExitDenied: "Access denied: the credentials are missing, wrong or insufficient.",
	command.ExitFull:   "The disk is full or a quota is exceeded.",
	command.ExitDegraded: "The command ran, but found a problem or left work undone: the store is degraded, replicas are " +
		"damaged, or a copy is incomplete. The help of each command says when.",
}

func cliPage(p *page) {
	root := command.Tree()
	p.heading(1, "Commands")
	p.text("`minikv COMMAND --help` and the man pages describe each command, with its flags, exit codes and examples. " +
		"With `--json`, a command prints one JSON value on one line; `range`, `batch`, `verify` and `repair` print one " +
		"line per item. In JSON, sizes are bytes, and times are RFC 3339, or Unix milliseconds in fields that " +
		"end in `_ms`. Users, keys and policies have the fields of AWS.")

	p.heading(2, "Exit codes")
	p.table("Code", "Meaning")
	for number, meaning := range exitCodes {
		p.row(strconv.Itoa(number), meaning)
	}

	status, _, err := root.Find([]string{"status"})
	if err != nil {
		p.failf("%w", err)
		return
	}
	statusGroups := command.FlagGroups(status)
	shared := statusGroups[len(statusGroups)-1].Flags
	p.heading(2, "Connection flags")
	p.text("The commands that contact a server share these flags. Flags override " +
		"[environment variables](settings.md#client-settings), which override the client's configuration " +
		"file. Requests are signed, so the secret key is never sent.\n\n" +
		"If no credentials are given and the server is on this machine, the commands try " +
		"`MINIKV_ROOT_USER` and `MINIKV_ROOT_PASSWORD`, then `credentials.json` in the data directory " +
		"(`--data`, or else `./data` or `/var/lib/minikv`), then `MINIO_ROOT_USER` and " +
		"`MINIO_ROOT_PASSWORD`.")
	flagTable(p, shared)

	for _, g := range command.CommandGroups(root) {
		p.heading(2, g.Title[:1]+strings.ToLower(g.Title[1:])+" commands")
		p.list(commandLines(g.Commands)...)
	}
}

// commandLines returns a line for each command that can be run.
func commandLines(commands []*cobra.Command) (lines []string) {
	for _, c := range commands {
		if c.HasSubCommands() && c.Name() != "completion" { // that has one for each shell
			lines = append(lines, commandLines(c.Commands())...)
			continue
		}
		lines = append(lines, code(strings.TrimPrefix(c.CommandPath(), "minikv "))+": "+sentence(c.Short))
	}
	return lines
}

// statedDefault matches a default value at the end of a flag's usage text.
var statedDefault = regexp.MustCompile(` \(default:? (.*)\)$`)

func flagTable(p *page, flags []command.Flag) {
	p.table("Flag", "Type", "Default", "Description")
	for _, f := range flags {
		name := code("--" + f.Name)
		value := code(f.Default)
		usage := f.Usage
		if f.Shorthand != "" {
			name += ", " + code("-"+f.Shorthand)
		}
		if m := statedDefault.FindStringSubmatch(usage); m != nil {
			value, usage = markdown(m[1]), strings.TrimSuffix(usage, m[0])
		}
		p.row(name, cmp.Or(f.Type, "bool"), value, sentence(usage))
	}
}
