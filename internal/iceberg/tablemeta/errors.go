package tablemeta

import "fmt"

// ConflictError reports a failed requirement, or an update that another commit has overtaken. The
// client can load the table and try again.
type ConflictError struct{ Reason string }

func (e *ConflictError) Error() string { return e.Reason }

// InvalidError reports a request or a file that is malformed or not supported.
type InvalidError struct{ Reason string }

func (e *InvalidError) Error() string { return e.Reason }

// checker keeps the first error of a call. Reading a missing or malformed value records an error
// and gives the zero value, so that code can read many fields and check once.
//
// Messages quote input with %.80q, which limits their size.
type checker struct{ err error }

func (c *checker) failed() bool { return c.err != nil }

func (c *checker) invalidf(format string, args ...any) {
	if c.failed() {
		return
	}
	c.err = &InvalidError{fmt.Sprintf(format, args...)}
}

func (c *checker) conflictf(format string, args ...any) {
	if c.failed() {
		return
	}
	c.err = &ConflictError{fmt.Sprintf(format, args...)}
}
