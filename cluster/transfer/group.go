package transfer

import (
	"context"
	"sync"
)

// group runs goroutines and cancels their context when one of them fails.
type group struct{ sync.WaitGroup }

func (g *group) start(end context.CancelCauseFunc, run func() error) {
	g.Go(func() {
		if err := run(); err != nil {
			end(err)
		}
	})
}
