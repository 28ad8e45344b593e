package datadir

import "context"

// formatLoop upgrades the store to the newest file format that every node's release can read.
func (d *Dir) formatLoop(ctx context.Context, changed <-chan struct{}, version func() int) {
	enabled := 0
	for {
		if current := version(); current > enabled {
			if err := d.host.Store.UpgradeFormat(current); err != nil {
				d.host.Log.Error("cannot upgrade the store's format", "error", err) // retried on the next change or restart
			} else {
				enabled = current
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
