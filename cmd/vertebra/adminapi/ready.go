package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// Ready returns nil if the client's first node is ready, and otherwise the reason why it is not.
func (c *Client) Ready(ctx context.Context) error {
	address := c.Addresses[0]
	result := c.get(ctx, 0, address, "/readyz")
	if result.err != nil || result.healthy {
		return result.err
	}
	reason, _, _ := strings.Cut(string(result.body), "\n")
	switch {
	case strings.HasPrefix(reason, "not ready"):
		return fmt.Errorf("%s is %s", address, reason)
	case strings.Contains(reason, "HTTP request to an HTTPS server"):
		return fmt.Errorf("%s requires TLS: set --certs, or give the node's monitor port", address)
	}
	return fmt.Errorf("%s returned %d %s: is it a node's admin or monitor port?",
		address, result.status, http.StatusText(result.status))
}
