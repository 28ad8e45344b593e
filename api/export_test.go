package api

import (
	"context"
	"slices"

	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/api/server/edge"
	"vertebra/api/services/events"
	"vertebra/cluster"
)

// FetchLarge transfers a message that is too large for inline delivery to its mailbox.
func (e *Edge) FetchLarge(ctx context.Context, n events.Notice) error {
	return e.Deliverer.Fetch(ctx, n)
}

// OperatorRoutes returns the patterns of all operator routes.
func (e *Edge) OperatorRoutes() (all []string) {
	for _, call := range operatorCalls(e) {
		all = append(all, call.Pattern)
	}
	return all
}

// NewNodeWith is NewNode as if the list had one more service.
func NewNodeWith(s service.Module) *Node {
	return newNode(append(declared(), edge.Mounted{Module: s}))
}

// NewOutbox returns the outbox of a node.
func NewOutbox() *Outbox { return NewNode().outbox }

// Backfills returns the named backfills.
func Backfills(names ...string) []cluster.Backfill {
	return slices.DeleteFunc(NewNode().Complete(cluster.Config{}).Backfills, func(b cluster.Backfill) bool { return !slices.Contains(names, b.Name) })
}

// Policy returns the visibility rules of all services.
func Policy() visibility.Policy { return visibilityPolicy() }
