package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"vertebra/api/web"
	"vertebra/cluster/slowlog"
)

// maxSlowRequests is how many requests a page lists.
const maxSlowRequests = 50

// slowRequests lists the cluster's recent slow requests. A POST finds a request ID, so that an NHS number that is pasted
// by mistake does not reach a URL.
func (c *Console) slowRequests(w http.ResponseWriter, r *http.Request) {
	body := struct {
		slowlog.Report
		ID, Problem, Command string
		// Continued is set on every page but the first. If set, Older is the URL of the next page.
		Continued bool
		Older     string
	}{ID: strings.TrimSpace(r.PostFormValue("id"))}
	query := url.Values{"limit": {strconv.Itoa(maxSlowRequests + 1)}, "id": {body.ID}}
	if before := r.URL.Query().Get("before"); before != "" && r.Method == http.MethodGet {
		query.Set("before", before)
		body.Continued = true
	}
	resp := c.call(r, "/cluster/v1/slow-requests?"+query.Encode(), nil, nil)
	if !resp.OK() || json.Unmarshal(resp.Body, &body.Report) != nil {
		body.ID, body.Problem = "", web.Capital(resp.Reason())
	}
	if len(body.Requests) > maxSlowRequests {
		body.Requests = body.Requests[:maxSlowRequests]
		last := body.Requests[maxSlowRequests-1].Ended
		body.Older = slowPath + "?before=" + last.UTC().Format(time.RFC3339Nano)
	}
	body.Command = command(r, strings.TrimSpace("vertebra cluster slow "+body.ID))
	c.pages.Render(w, http.StatusOK, "slow", c.page(r, "Slow requests", slowPath, body))
}
