package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"
)

// interactive reports whether standard input and standard error are both terminals, so that the
// user can be prompted.
func (e *env) interactive() bool { return isTerminal(e.in) && isTerminal(e.err) }

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// confirm prints what as a yes/no prompt, and returns an error unless the user agrees.
func (e *env) confirm(ctx context.Context, what string) error {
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
