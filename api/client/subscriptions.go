package client

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"strings"
)

const (
	subscriptionsPath = "/multicast-notification-service/subscriptions"
	listsPath         = "/multicast-notification-service/lists/"
)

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

// AddToList adds a patient to one of the application's lists, and creates the list if it is new. The condition
// list='NAME' in a Subscription's criteria matches the patients on it.
func (c *Client) AddToList(ctx context.Context, list, nhsNumber string, opts ...Option) (*Response, error) {
	return c.doMembership(ctx, http.MethodPut, list, nhsNumber, opts)
}

// RemoveFromList removes a patient from a list, under all of their NHS numbers.
func (c *Client) RemoveFromList(ctx context.Context, list, nhsNumber string, opts ...Option) (*Response, error) {
	return c.doMembership(ctx, http.MethodDelete, list, nhsNumber, opts)
}

// DeleteList deletes one of the application's lists, if it exists. A new list of that name starts empty.
func (c *Client) DeleteList(ctx context.Context, list string, opts ...Option) (*Response, error) {
	path := strings.TrimSuffix(listsPath, "/")
	return c.doItem(ctx, list, Request{Method: http.MethodDelete, Path: path, Idempotent: true}, opts)
}

// IsOnList reports whether a list has any of a patient's NHS numbers.
func (c *Client) IsOnList(ctx context.Context, list, nhsNumber string, opts ...Option) (bool, error) {
	_, err := c.doMembership(ctx, http.MethodGet, list, nhsNumber, opts)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (c *Client) doMembership(ctx context.Context, method, list, nhsNumber string, opts []Option) (*Response, error) {
	if err := checkID(list); err != nil {
		return nil, err
	}
	return c.doItem(ctx, nhsNumber, Request{Method: method, Path: listsPath + list, NHSNumber: nhsNumber, Idempotent: true}, opts)
}
