package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

// WithExitStatus wraps run so that an error without an exit status gets status 1.
func WithExitStatus(run func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if err == nil || errors.As(err, new(*StatusError)) {
			return err
		}
		return &StatusError{ExitFailed, err}
	}
}

// Non-zero exit statuses.
const (
	ExitFailed   = 1
	ExitUsage    = 2
	ExitFindings = 3
)

// StatusError is an error with an exit status.
type StatusError struct {
	Status int
	Err    error
}

// Error implements error.
func (e *StatusError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *StatusError) Unwrap() error { return e.Err }

// UsageError marks err as a usage error, which only a different command line or setting can fix.
func UsageError(err error) error { return &StatusError{ExitUsage, err} }
