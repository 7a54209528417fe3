package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// loss is what a command would delete, give up or expose beyond its ordinary work.
type loss struct {
	count uint64 // of objects, changes or the like; at least 1 if they cannot be counted
	text  string // complete sentences
	// otherwise, if not empty, is a way to go on without the loss.
	otherwise string
}

// addYesFlag gives c the flag that consents to a loss in advance.
func (e *env) addYesFlag(c *cobra.Command, loss string) {
	c.Flags().BoolVar(&e.yes, "yes", false, "do not ask before "+loss)
}

// consent decides whether a command may cause a loss. Unless --yes is set, it calls count. If there
// is a loss, it asks on a terminal, and elsewhere returns a usage error.
func (e *env) consent(ctx context.Context, count func() (loss, error)) error {
	if e.yes {
		return nil
	}
	l, err := count()
	switch {
	case err != nil || l.count == 0:
		return err
	case e.interactive():
		return e.ask(ctx, l.text)
	case l.otherwise != "":
		return usagef("%s Add --yes to continue, or %s", l.text, l.otherwise)
	}
	return usagef("%s Add --yes to continue", l.text)
}

// consentTo is consent for a loss that is already counted.
func (e *env) consentTo(ctx context.Context, l loss) error {
	return e.consent(ctx, func() (loss, error) { return l, nil })
}

// interactive reports whether standard input and standard error are both terminals, so that the
// user can be prompted.
func (e *env) interactive() bool { return isTerminal(e.in) && isTerminal(e.err) }

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// ask prints what as a yes/no prompt, and returns an error unless the user agrees.
func (e *env) ask(ctx context.Context, what string) error {
	fmt.Fprintf(e.err, "%s Continue? [y/N] ", what)
	answer := make(chan string, 1)
	// Read in a goroutine, because a read from the terminal cannot be canceled.
	go func() {
		line, _ := bufio.NewReader(e.in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case line := <-answer:
		if line != "y" && line != "yes" {
			return errors.New("nothing was changed")
		}
		return nil
	}
}
