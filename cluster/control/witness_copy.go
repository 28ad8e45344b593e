package control

import (
	"context"
	"sync"
)

// becomeOriginal records that the directory's files belong to the live cluster.
func (w *witness) becomeOriginal() {
	if !w.isCopy.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.Home, w.unsaved = w.home, true
	w.isCopy.Store(false)
}

// IsCopy reports whether the data directory's files were copied, and the node has since met no peer whose files were not.
// Its cluster may then be a test copy of a live one, and must not act on the outside world.
func (g *Control) IsCopy() bool { return g.startup.witness.isCopy.Load() }

// EndCopy declares that this node and its peers belong to the live cluster. A peer that does not respond before ctx is
// done follows with the next stamp that it receives.
func (g *Control) EndCopy(ctx context.Context) error {
	w := g.startup.witness
	w.becomeOriginal()
	if err := w.save(); err != nil {
		return err
	}
	word := testimony{Original: true} // without stamps, which may not be stored yet
	var telling sync.WaitGroup
	for server := range w.connected() {
		telling.Go(func() { w.show(ctx, server, word) })
	}
	telling.Wait()
	return nil
}
