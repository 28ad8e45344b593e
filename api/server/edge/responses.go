package edge

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/audit"
)

// The statuses that have a series of their own. Any other is counted with its class, such as 4xx.
var distinctStatuses = [...]int{
	http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound,
	http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusServiceUnavailable,
}

// The classes of status, by their first digit.
const firstClass, lastClass = 2, 5

// responseCounter counts responses by status, in a few series that all start at 0. Alerts need that, because rate()
// misses the first increase of a new series. It is safe for concurrent use.
type responseCounter struct {
	*prometheus.CounterVec
	// distinct is parallel to distinctStatuses. own and relayed are indexed by class.
	distinct     [len(distinctStatuses)]prometheus.Counter
	own, relayed [lastClass + 1]prometheus.Counter
}

func newResponseCounter() *responseCounter {
	c := &responseCounter{CounterVec: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vertebra_api_responses_total",
		Help: "Responses by status or class of status, and by source: the node, or a provider behind the retrieval proxy.",
	}, []string{"source", "status"})}
	for i, status := range distinctStatuses {
		c.distinct[i] = c.WithLabelValues("node", strconv.Itoa(status))
	}
	for class := firstClass; class <= lastClass; class++ {
		c.own[class] = c.WithLabelValues("node", strconv.Itoa(class)+"xx")
		c.relayed[class] = c.WithLabelValues("provider", strconv.Itoa(class)+"xx")
	}
	return c
}

// count counts the response to a request that has ended.
func (c *responseCounter) count(x *Exchange) {
	status := x.httpStatus()
	class := min(max(status/100, firstClass), lastClass) // a provider can send any three digits
	if x.dependsOnProvider() {
		c.relayed[class].Inc()
		return
	}
	for i := range distinctStatuses {
		if distinctStatuses[i] == status {
			c.distinct[i].Inc()
			return
		}
	}
	c.own[class].Inc()
}

// dependsOnProvider reports whether the response came from another server, or reports that server's failure.
func (x *Exchange) dependsOnProvider() bool {
	if x.failed == nil {
		return x.detached
	}
	isInternal := x.failed.Fault || errors.Is(x.failed.Cause, audit.ErrUnwritable)
	return x.detached && !isInternal
}
