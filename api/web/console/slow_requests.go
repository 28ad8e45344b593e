package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"vertebra/api/web"
	"vertebra/cluster/slowlog"
)

// maxSlowRequests is how many requests the page lists.
const maxSlowRequests = 50

// slowRequests lists the cluster's recent slow requests. A POST finds a request ID, so that an NHS number that is pasted
// by mistake does not reach a URL.
func (c *Console) slowRequests(w http.ResponseWriter, r *http.Request) {
	body := struct {
		slowlog.Report
		ID, Problem, Command string
		// More is set if the page leaves out older requests.
		More bool
	}{ID: strings.TrimSpace(r.PostFormValue("id"))}
	resp := c.call(r, "/cluster/v1/slow-requests?limit="+strconv.Itoa(maxSlowRequests+1)+"&id="+url.QueryEscape(body.ID), nil, nil)
	if !resp.OK() || json.Unmarshal(resp.Body, &body.Report) != nil {
		body.ID, body.Problem = "", web.Capital(resp.Reason())
	}
	if body.More = len(body.Requests) > maxSlowRequests; body.More {
		body.Requests = body.Requests[:maxSlowRequests]
	}
	body.Command = command(r, strings.TrimSpace("vertebra cluster slow "+body.ID))
	c.pages.Render(w, http.StatusOK, "slow", c.page(r, "Slow requests", slowPath, body))
}
