package process

import (
	"fmt"
	"os"
	"time"
)

// Exit prints a fatal error and ends the process with status 1, even if writing to standard error
// blocks.
func Exit(err error) {
	time.AfterFunc(2*time.Second, func() { os.Exit(1) })
	fmt.Fprintln(os.Stderr, "minikv: fatal:", err)
	os.Exit(1)
}
