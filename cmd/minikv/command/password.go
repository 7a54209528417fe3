package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"minikv/cmd/minikv/client"
	"minikv/internal/textenc"
)

const (
	passwordInputHelp = "The password is read from a prompt, or from standard input if that is not a terminal."
	temporaryHelp     = "make the user choose a new password at the next sign-in"
	passwordInputMax  = 4096 // bytes; far more than two passwords take in any encoding
)

func newUserPassword(e *env) *cobra.Command {
	return parentCommand("password", "Manage the passwords with which users sign in to the web console",
		"Manage the passwords with which users sign in to the web console. A password never signs a request. "+
			"Setting, changing or removing it ends the sessions that began with the old one.",
		newPasswordSet(e), newPasswordChange(e), newPasswordRemove(e))
}

func newPasswordSet(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "set NAME", Short: "Give a user a password, or replace it", Args: oneArg("name"),
		Long: "Give a user a password, or replace it. " + passwordInputHelp + " With its first password, the user gets the " +
			"policy IAMUserSelfService, and can create its own access keys.",
		Example: "  minikv user password set ann\n  minikv user password set ann --temporary <password.txt",
	}
	temporary := c.Flags().Bool("temporary", false, temporaryHelp)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		details, err := callIAM[userDetails](ctx, cl, "GetUser", request{"UserName": args[0]})
		if err != nil {
			return noResult{}, err
		}
		passwords, err := e.readPasswords(ctx, "New password")
		if err != nil {
			return noResult{}, err
		}
		action := "CreateLoginProfile"
		if details.User.HasPassword {
			action = "UpdateLoginProfile"
		}
		return callIAM[noResult](ctx, cl, action, request{"UserName": args[0], "Password": passwords[0], "PasswordResetRequired": *temporary})
	}, printNothing)
	return c
}

func newPasswordChange(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "change", Short: "Change your own password", Args: noArgs,
		Long: "Change the password of the user whose access key you use. The old and the new password are read from " +
			"prompts, or from two lines of standard input.",
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (noResult, error) {
		passwords, err := e.readPasswords(ctx, "Old password", "New password")
		if err != nil {
			return noResult{}, err
		}
		return callIAM[noResult](ctx, cl, "ChangePassword", request{"OldPassword": passwords[0], "NewPassword": passwords[1]})
	}, printNothing)
	return c
}

func newPasswordRemove(e *env) *cobra.Command {
	c := &cobra.Command{Use: "remove NAME", Short: "Remove a user's password; its access keys keep working", Args: oneArg("name")}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeleteLoginProfile", request{"UserName": args[0]})
	}, printNothing)
	return c
}

// readPasswords reads one password for each prompt. On a terminal, the last one must be typed
// twice. Otherwise each is a line of standard input.
func (e *env) readPasswords(ctx context.Context, prompts ...string) (passwords []string, err error) {
	terminal, ok := e.in.(*os.File)
	if !ok || !term.IsTerminal(int(terminal.Fd())) {
		return e.readPasswordLines(prompts)
	}
	for _, prompt := range append(prompts, "Repeat it") {
		password, err := e.promptWithoutEcho(ctx, int(terminal.Fd()), prompt)
		if err != nil {
			return nil, err
		}
		passwords = append(passwords, password)
	}
	if n := len(prompts); passwords[n] != passwords[n-1] {
		return nil, usagef("the two passwords differ; nothing was changed")
	}
	return passwords[:len(prompts)], checkPasswordEncoding(strings.Join(passwords, "\n"))
}

func (e *env) readPasswordLines(prompts []string) ([]string, error) {
	content, err := io.ReadAll(io.LimitReader(e.in, passwordInputMax+1))
	if err != nil {
		return nil, fmt.Errorf("cannot read the password from standard input: %w", err)
	}
	text, err := textenc.Decode(inputName("-"), content)
	if err != nil {
		return nil, usageError{err}
	}
	lines := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) != len(prompts) || len(content) > passwordInputMax {
		return nil, usagef("standard input must have only one short line with the %s", strings.ToLower(strings.Join(prompts, ", and one with the ")))
	}
	for i, line := range lines {
		if line != strings.TrimSpace(line) {
			fmt.Fprintf(e.err, "minikv: the %s begins or ends with white space, which counts as part of it\n", strings.ToLower(prompts[i]))
		}
	}
	return lines, nil
}

// checkPasswordEncoding refuses invalid UTF-8, which the JSON encoder would silently replace.
func checkPasswordEncoding(text string) error {
	if !utf8.ValidString(text) {
		return usagef("the password is not encoded in UTF-8")
	}
	return nil
}

func (e *env) promptWithoutEcho(ctx context.Context, terminal int, prompt string) (string, error) {
	state, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(e.err, "%s: ", prompt)
	defer fmt.Fprintln(e.err)
	var typed []byte
	done := make(chan error, 1)
	// Read in a goroutine, because a read from the terminal cannot be canceled.
	go func() {
		var err error
		typed, err = term.ReadPassword(terminal)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", errors.Join(ctx.Err(), term.Restore(terminal, state))
	case err := <-done:
		return string(typed), err
	}
}
