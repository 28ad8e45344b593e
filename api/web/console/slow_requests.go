package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"vertebra/api/web"
	"vertebra/cluster/slowlog"
)

// slowRequests lists the cluster's recent slow requests. A POST finds a request ID, so that an NHS number that is pasted
// by mistake does not reach a URL.
func (c *Console) slowRequests(w http.ResponseWriter, r *http.Request) {
	body := struct {
		slowlog.Report
		ID, Problem, Command string
	}{ID: strings.TrimSpace(r.PostFormValue("id"))}
	resp := c.call(r, "/cluster/v1/slow-requests?limit=50&id="+url.QueryEscape(body.ID), nil, nil)
	if !resp.OK() || json.Unmarshal(resp.Body, &body.Report) != nil {
		body.ID, body.Problem = "", web.Capital(resp.Reason())
	}
	body.Command = command(r, strings.TrimSpace("vertebra cluster slow "+body.ID))
	c.pages.Render(w, http.StatusOK, "slow", c.page(r, "Slow requests", slowPath, body))
}
