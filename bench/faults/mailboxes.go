package faults

import (
	"context"
	"net/http"

	"vertebra/bench/call"
	"vertebra/bench/workloads"
)

// CreateMailbox creates a mailbox.
func (l *Lab) CreateMailbox(ctx context.Context, m call.Mailbox) error {
	return setUp(ctx, l.Nodes[0].Admin, workloads.CreateMailbox(m), http.StatusOK)
}

// CreateServiceMailbox creates the mailbox of a built-in service.
func (l *Lab) CreateServiceMailbox(ctx context.Context, id string) error {
	return setUp(ctx, l.Nodes[0].Admin, workloads.CreateServiceMailbox(id), http.StatusOK)
}

// Subscribe subscribes a mailbox to the events that match criteria.
func (l *Lab) Subscribe(ctx context.Context, m call.Mailbox, criteria string) error {
	return setUp(ctx, l.Nodes[0].HTTP, workloads.Subscribe(m.ID, criteria), http.StatusCreated)
}

func setUp(ctx context.Context, address string, req call.Request, status int) error {
	return Prepare(ctx, "http://"+address+req.Path, req.Header, string(req.Body), status)
}
