package launch

import (
	"context"
	"net/http"
	"time"
)

// probeTimeout limits a probe of a node that accepts the connection but does not respond.
const probeTimeout = 30 * time.Second

// Ready reports whether the node at a base URL, such as http://127.0.0.1:8080, responds to /readyz with 200. It keeps
// no connection, so that none outlives a killed process.
func Ready(ctx context.Context, base string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/readyz", nil)
	if err != nil {
		return false
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: probeTimeout}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
