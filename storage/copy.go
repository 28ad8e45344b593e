package storage

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
)

// Copy durably writes a copy of the store to dir, replacing any earlier copy there. The copy can be passed to Open. Its
// files are hard links, so it is made quickly and takes disk space only as the store replaces its own files.
func (s *Store) Copy(dir string) error {
	draft := dir + ".draft"
	err := errors.Join(s.fs.RemoveAll(draft), MakeDir(s.fs, draft), s.state.Flush())
	if err == nil {
		err = s.betweenInstallations(func() error { return s.state.Checkpoint(filepath.Join(draft, StateDir)) })
	}
	if err == nil { // log last: the state must never be ahead of it
		err = s.logs.Checkpoint(filepath.Join(draft, LogDir), pebble.WithFlushedWAL())
	}
	if err == nil {
		err = errors.Join(syncDir(s.fs, draft), s.fs.RemoveAll(dir))
	}
	if err == nil {
		err = errors.Join(s.fs.Rename(draft, dir), syncDir(s.fs, filepath.Dir(dir)))
	}
	if err != nil {
		return fmt.Errorf("storage: copy: %w", noSpace(err))
	}
	return nil
}
