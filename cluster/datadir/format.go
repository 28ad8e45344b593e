package datadir

import "context"

// formatLoop upgrades the store to the newest file format that every node's release can read.
func (d *Dir) formatLoop(ctx context.Context, changed <-chan struct{}, version func() int) {
	told := 0
	for {
		if knows := version(); knows > told {
			if err := d.host.Store.UpgradeFormat(knows); err != nil {
				d.host.Log.Error("cannot upgrade the store's format", "error", err) // retried on the next change or restart
			} else {
				told = knows
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
