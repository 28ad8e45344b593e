package web

import (
	"context"
	"net/http"
	"sync"

	"github.com/google/uuid"
)

// Confirmation holds the hidden fields of a form that changes something, which the template "confirmation" writes. They
// give every such form two properties:
//
//   - It applies only to what its preview showed. Seen identifies that, and a change whose state differs is rejected.
//   - A repeat returns the first result. RequestID identifies the attempt: the service APIs recognise it, and
//     [Outcomes] does so for the admin API.
type Confirmation struct {
	RequestID, Seen string
}

// NewConfirmation returns the fields for a form that shows the state seen.
func NewConfirmation(seen string) Confirmation {
	return Confirmation{RequestID: uuid.NewString(), Seen: seen}
}

// ConfirmationOf returns the fields of a form that was sent. A form without a valid ID counts as a new attempt.
func ConfirmationOf(r *http.Request) Confirmation {
	c := NewConfirmation(r.PostFormValue("seen"))
	if id, err := uuid.Parse(r.PostFormValue("request")); err == nil {
		c.RequestID = id.String()
	}
	return c
}

// Detached returns r with a context that outlives the browser's connection. A double click cancels the first request,
// which must not leave its change half made.
func Detached(r *http.Request) *http.Request {
	return r.WithContext(context.WithoutCancel(r.Context()))
}

// maxOutcomes is the number of attempts that Outcomes remembers.
const maxOutcomes = 1000

// Outcomes remembers the results of the latest attempts at one node. It is safe for concurrent use, and its zero value
// is ready to use.
type Outcomes[T any] struct {
	mu      sync.Mutex
	results map[string]func() T
	// order has the keys of results, oldest first.
	order []string
}

// Once returns the result of an attempt. It calls apply only the first time, and a concurrent repeat waits for that.
func (o *Outcomes[T]) Once(requestID string, apply func() T) T {
	o.mu.Lock()
	result := o.results[requestID]
	if result == nil {
		if o.results == nil {
			o.results = map[string]func() T{}
		}
		if len(o.order) == maxOutcomes {
			delete(o.results, o.order[0])
			o.order = o.order[1:]
		}
		result = sync.OnceValue(apply)
		o.results[requestID], o.order = result, append(o.order, requestID)
	}
	o.mu.Unlock()
	return result()
}

// Find returns the result of an attempt, if it is remembered.
func (o *Outcomes[T]) Find(requestID string) (result T, found bool) {
	o.mu.Lock()
	get := o.results[requestID]
	o.mu.Unlock()
	if get == nil {
		return result, false
	}
	return get(), true
}
