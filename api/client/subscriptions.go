package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
)

const subscriptionsPath = "/multicast-notification-service/subscriptions"

// Subscribe creates a Subscription to signals, which arrive in the Mailbox that it names. The response's ID is the new
// subscription's.
func (c *Client) Subscribe(ctx context.Context, subscription []byte, opts ...Option) (*Response, error) {
	return c.post(ctx, subscriptionsPath, "", subscription, opts)
}

// Subscriptions iterates over the application's Subscriptions to signals.
func (c *Client) Subscriptions(ctx context.Context, opts ...Option) iter.Seq2[json.RawMessage, error] {
	return c.matches(ctx, Request{Path: subscriptionsPath}, opts)
}

// Unsubscribe deletes a Subscription to signals.
func (c *Client) Unsubscribe(ctx context.Context, id string, opts ...Option) (*Response, error) {
	return c.doItem(ctx, id, Request{Method: http.MethodDelete, Path: subscriptionsPath, Idempotent: true}, opts)
}
