package control

import "log/slog"

// fatalError logs a node's fatal errors, and keeps the first until it is received. It is safe for concurrent use.
type fatalError struct {
	log *slog.Logger

	first chan error
}

func newFatalError(log *slog.Logger) *fatalError {
	return &fatalError{log: log, first: make(chan error, 1)}
}

func (f *fatalError) report(err error) {
	if !IsPlannedRemoval(err) {
		f.log.Error("fatal error; stopping the node", "error", err)
	}
	select {
	case f.first <- err:
	default:
	}
}
