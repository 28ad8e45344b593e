package folder

import (
	"context"
	"path/filepath"
	"time"

	"vertebra/cluster/shard"
)

// keptFolders are the folders of the store, and those beside it.
func (f *Folder) keptFolders() []string {
	folders := storeFolders(f.config.Dir)
	for _, name := range f.config.Beside {
		folders = append(folders, filepath.Join(f.config.Dir, name))
	}
	return folders
}

// placeEvery is how often a node looks whether its data folder is still the one that it has open.
const placeEvery = time.Second

// placeLoop ends a node whose data folder was taken away: it would go on acknowledging writes that are gone
// when it ends. It looks twice: a link to the folder may just be made anew.
func (f *Folder) placeLoop(ctx context.Context) {
	for missed := false; ; {
		select {
		case <-shard.OnTick(f.Clock.Base, placeEvery):
		case <-ctx.Done():
			return
		}
		err := f.Store.InPlace()
		if err != nil && missed {
			f.config.Fail(err)
			return
		}
		missed = err != nil
	}
}
