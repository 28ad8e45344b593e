package datadir

import (
	"context"
	"path/filepath"
	"time"

	"vertebra/cluster/shard"
)

// keptDirs returns the store's directories and those of Config.ExtraDirs.
func (d *Dir) keptDirs() []string {
	subdirs := storeDirs(d.config.Dir)
	for _, name := range d.config.Beside {
		subdirs = append(subdirs, filepath.Join(d.config.Dir, name))
	}
	return subdirs
}

// directoryCheckInterval is how often a node checks that its data directory is still in place.
const directoryCheckInterval = time.Second

// watchDirectory stops the node if its data directory is deleted or unmounted, since it would acknowledge writes that vanish
// when it exits. Two checks in a row must fail, because a symbolic link may be in the middle of being replaced.
func (d *Dir) watchDirectory(ctx context.Context) {
	for missed := false; ; {
		select {
		case <-shard.OnTick(d.host.Clock.Base, directoryCheckInterval):
		case <-ctx.Done():
			return
		}
		err := d.host.Store.CheckDirs()
		if err != nil && missed {
			d.config.Fail(err)
			return
		}
		missed = err != nil
	}
}
