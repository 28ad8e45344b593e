package datadir

import (
	"context"
	"path/filepath"
	"time"

	"vertebra/cluster/shard"
)

// keptFolders returns the store's directories and those of Config.ExtraDirs.
func (f *Folder) keptFolders() []string {
	folders := storeFolders(f.config.Dir)
	for _, name := range f.config.Beside {
		folders = append(folders, filepath.Join(f.config.Dir, name))
	}
	return folders
}

// directoryCheckInterval is how often a node checks that its data directory is still in place.
const directoryCheckInterval = time.Second

// watchDirectory stops the node if its data directory is deleted or unmounted, since it would acknowledge writes that vanish
// when it exits. Two checks in a row must fail, because a symbolic link may be in the middle of being replaced.
func (f *Folder) watchDirectory(ctx context.Context) {
	for missed := false; ; {
		select {
		case <-shard.OnTick(f.host.Clock.Base, directoryCheckInterval):
		case <-ctx.Done():
			return
		}
		err := f.host.Store.CheckDirs()
		if err != nil && missed {
			f.config.Fail(err)
			return
		}
		missed = err != nil
	}
}
