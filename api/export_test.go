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

// FetchLarge puts a message into its mailbox that is too large for a delivery.
func (e *Edge) FetchLarge(ctx context.Context, n events.Notice) error {
	return e.Deliverer.Fetch(ctx, n)
}

// Mount returns the edge as a service has it that is not in the list.
func (e *Edge) Mount(s service.Service) service.Edge {
	return e.On(s)
}

// OperatorRoutes are the patterns of all operator's calls.
func (e *Edge) OperatorRoutes() (all []string) {
	for _, call := range operatorCalls(e) {
		all = append(all, call.Pattern)
	}
	return all
}

// NewNodeWith is NewNode as if the list had one more service.
func NewNodeWith(s service.Service) *Node {
	return newNode(append(declared(), edge.Mounted{Service: s}))
}

// NewOutbox returns the outbox of a node.
func NewOutbox() *Outbox { return NewNode().outbox }

// Backfills returns those of these names.
func Backfills(names ...string) []cluster.Backfill {
	return slices.DeleteFunc(NewNode().Complete(cluster.Config{}).Backfills, func(b cluster.Backfill) bool { return !slices.Contains(names, b.Name) })
}

// Policy returns the visibility rules of all services.
func Policy() visibility.Policy { return visibilityPolicy() }
