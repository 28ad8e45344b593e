package archive_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
)

// failingDisk creates no file until a time.
type failingDisk struct {
	apitest.Files
	until time.Time
	err   error
}

func (d failingDisk) Create(path string) (audit.File, error) {
	if time.Now().Before(d.until) {
		return nil, fmt.Errorf("create: %w", d.err)
	}
	return d.Files.Create(path)
}

// Opening waits for disk space until the context ends. Other disk errors are returned immediately.
func TestOpeningWaitsForRoom(t *testing.T) {
	for _, c := range []struct {
		fault error
		lasts time.Duration
		want  error
	}{
		{syscall.ENOSPC, time.Minute, nil},
		{syscall.EDQUOT, time.Minute, nil},
		{syscall.ENOSPC, time.Hour, syscall.ENOSPC},
		{syscall.EIO, time.Minute, syscall.EIO},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			disk := failingDisk{until: time.Now().Add(c.lasts), err: c.fault}
			log, err := archive.OpenLog(ctx, &apitest.Cluster{Time: time.Now()},
				audit.Options{FS: disk, Dir: t.TempDir(), Name: "n1@ab", Random: rand.Reader, Now: time.Now})
			if err == nil {
				err = log.Close()
			}
			if !errors.Is(err, c.want) {
				t.Errorf("%v for %v: got %v, want %v", c.fault, c.lasts, err, c.want)
			}
		})
	}
}
