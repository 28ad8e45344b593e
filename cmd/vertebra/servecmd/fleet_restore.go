package servecmd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/server/edge"
	"vertebra/bench/history"
	"vertebra/cmd/vertebra/node"
	"vertebra/consensus/pacing"
)

// restore empties the sandbox, and loads its starting data through the node that received the request.
func (f *fleet) restore(ctx context.Context, s node.Settings, by *fleetNode, empty func(context.Context) error) error {
	if s.Load != "" && !isRereadable(s.Load) {
		return &service.SeedError{Reason: "--load is not a file or folder that can be read again"}
	}
	if err := awaitEnd(ctx, f.filled); err != nil {
		return err
	}
	f.restoring.Lock()
	defer f.restoring.Unlock()
	defer f.suspendLimits()()
	for _, n := range f.Nodes {
		n.requestFaults.Clear()
	}
	// If the restore is interrupted, the next start loads the patients.
	err := os.Remove(filepath.Join(s.Data, syntheticMarkerFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := empty(ctx); err != nil {
		return err
	}
	emptied := time.Now()
	// A test suite may have stopped reading the output after the banner.
	quiet := *f.runner
	quiet.Stdout, quiet.Stderr = io.Discard, io.Discard
	// The audit log still has the invented accesses.
	if err := fillSandbox(ctx, &quiet, s, by.running.Load(), history.Population.WriteStored); err != nil {
		return err
	}
	if s.Limits { // the nodes cache the limits that were deleted
		pacing.Sleep(ctx, edge.LimitsAge-time.Since(emptied))
	}
	return ctx.Err()
}

// isRereadable reports whether a path names a regular file or a folder, rather than standard input or a pipe.
func isRereadable(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	return info.IsDir() || info.Mode().IsRegular()
}

// suspendLimits forgets the usage of the rate limits, and lifts them while the sandbox loads its own data.
func (f *fleet) suspendLimits() (resume func()) {
	var all []func()
	for _, n := range f.Nodes {
		if running := n.running.Load(); running != nil && running.Quotas != nil {
			all = append(all, running.Quotas.Suspend())
		}
	}
	return func() {
		for _, resume := range all {
			resume()
		}
	}
}
