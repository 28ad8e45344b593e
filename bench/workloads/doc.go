// Package workloads holds the client steps and the checks of bookings, prescriptions, events, exports and submissions.
//
// Two runners use it: bench/faults/scenarios on real processes, and lab/simulation in simulated time. A runner owns
// the pace, the size, the choice of nodes and the retries, and passes them in as a [Sender]. The checks are pure, and
// their messages contain no NHS number.
package workloads

import (
	"fmt"
	"net/http"

	"vertebra/bench/call"
)

// Sender repeats a request until its outcome is known or the runner abandons it.
type Sender func(call.Request) call.Response

// ok sends a request that must get the status 200, and returns the body.
func (send Sender) ok(what string, req call.Request) ([]byte, error) {
	resp := send(req)
	if resp.Status != http.StatusOK {
		return nil, &StatusError{what, resp}
	}
	return resp.Body, nil
}

// StatusError reports an unexpected response.
type StatusError struct {
	// Request describes the request, such as "a referral".
	Request  string
	Response call.Response
}

// Error implements error.
func (e *StatusError) Error() string {
	return fmt.Sprintf("%s got status %d %s", e.Request, e.Response.Status, e.Response.Code())
}

func post(path, format string, args ...any) call.Request {
	req := call.New(http.MethodPost, path)
	req.Body = fmt.Appendf(nil, format, args...)
	return req
}
