package edge

import "context"

const (
	// largeResponseBytes is the size from which a response counts against the budget while it is built, and the step in
	// which it is counted.
	largeResponseBytes = 128 << 10
	// responseCopies is the number of copies that exist while a response is built: its parts, and their encoding.
	responseCopies = 2
)

// building tracks a response while its handler builds it.
type building struct {
	// uncounted is the number of bytes that have not been added to the budget.
	uncounted int
	// large is set while the request is one of Edge.builders.
	large bool
}

// reserve implements service.Env.Reserve. Only as many large responses are built at once as there are cores. The others
// wait while they are still small, instead of filling the budget with responses that are all half finished.
func (e *Edge) reserve(ctx context.Context, bytes int) error {
	x, ok := ctx.Value(exchangeKey{}).(*Exchange)
	if !ok {
		return nil
	}
	b := &x.building
	if b.uncounted += bytes; b.uncounted < largeResponseBytes {
		return nil
	}
	if !b.large {
		select {
		case e.builders <- struct{}{}:
		case <-ctx.Done():
			return ErrTooManyCalls
		}
		b.large = true
		x.memory = &responseMemory{in: e.responses, application: e.credentials.application(x.root())}
	}
	if x.memory.await(ctx) != nil {
		return ErrTooManyCalls
	}
	x.memory.add(responseCopies * b.uncounted)
	b.uncounted = 0
	return nil
}

// finishBuilding reduces the reservation of a large response to its final size, which counts until it has been sent.
func (e *Edge) finishBuilding(x *Exchange, size int) {
	if x.building.large {
		x.building.large = false
		x.memory.add(size - x.memory.bytes())
		x.memory.finish()
		<-e.builders
	}
}
