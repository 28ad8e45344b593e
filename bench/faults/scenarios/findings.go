package scenarios

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// findings collects descriptions of violations. They must not contain patient data.
type findings struct {
	mu  sync.Mutex
	all []string
}

// maxFindings limits the findings kept. Later ones rarely add information.
const maxFindings = 100

func (f *findings) addFinding(format string, values ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.all) < maxFindings {
		f.all = append(f.all, fmt.Sprintf(format, values...))
	}
}

// countOf describes the number of findings, or returns "" if there are none.
func countOf[T any](all []T) string {
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprintf("%d findings", len(all))
}

func (f *findings) list() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.all)
}

// passed reports whether err is nil. Otherwise it records a finding, unless the run has been cancelled.
func (f *findings) passed(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil {
		f.addFinding("%v", err)
	}
	return err == nil
}
