package console

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"vertebra/api/web"
	"vertebra/cluster/placement"
)

// changePage is the body of the "change" page, which shows either the forms or a dry run.
type changePage struct {
	placement.Status
	placement.Intent
	// Title describes the change, and Subject is the text that the operator must type to confirm it.
	Title, Subject, Command string
	Outlook                 placement.Forecast
	// If set, Button replaces the verb on the button that confirms the change.
	Button string
	// Refusal is the reason why the change is impossible. Problem is the reason why a confirmation was rejected.
	Refusal, Problem string
	web.Confirmation
}

// change shows the forms for a GET, the dry run for a GET with a verb, and makes the change for a POST that confirms it.
func (c *Console) change(w http.ResponseWriter, r *http.Request, s placement.Status) {
	p := changePage{Status: s, Intent: placement.Intent{Verb: r.FormValue("verb"), Node: r.FormValue("node"), From: r.FormValue("from"), To: r.FormValue("to")}}
	resp := func(status int) { c.pages.Render(w, status, "change", c.page(r, "Change the cluster", changePath, p)) }
	shard, err := strconv.ParseUint(r.FormValue("shard"), 10, 16)
	p.Intent.Shard = placement.ShardID(shard)
	name := fmt.Sprintf("shard %d", shard)
	if shard == 0 {
		name = "the control group (shard 0)"
	}
	from, to := p.Intent.From, p.To
	var target, line string
	with, unpaired := strconv.ParseUint(r.FormValue("with"), 10, 16)
	window, badWindow := time.ParseDuration(r.FormValue("window"))
	body := map[string]any{}
	switch node, centre := p.Intent.Node, r.FormValue("dc"); {
	case p.Verb == "":
		resp(http.StatusOK)
		return
	case centre != "" && (p.Verb == "add" || p.Verb == "drain" || p.Verb == "remove"):
		p.Title, p.Subject, p.DataCentre = web.Capital(p.Verb)+" the data centre "+centre, centre, centre
		target, line = "dcs/"+url.PathEscape(centre), "--dc "+web.Quote(centre)
		if p.ReadOnly = p.Verb == "add" && r.FormValue("role") == "read-only"; p.ReadOnly {
			p.Title, line, body["readOnly"] = p.Title+" as read-only", line+" --read-only", true
		}
		line += " --wait"
	case p.Verb == "maintenance" && badWindow == nil:
		p.Subject, p.Window, body["duration"] = p.Verb, window, window.String()
		p.Title, p.Button, line = "Close the maintenance window", "Close", "off"
		if window != 0 {
			line = r.FormValue("window")
			p.Title, p.Button = "Open a maintenance window for "+line, "Open"
		}
	case p.Verb == "add" || p.Verb == "drain":
		p.Title, p.Subject = web.Capital(p.Verb)+" "+node, node
		target, line = "nodes/"+url.PathEscape(node), web.Quote(node)+" --wait"
	case p.Verb == "move" && err == nil:
		p.Title, p.Subject = fmt.Sprintf("Move a replica of %s from %s to %s", name, cmp.Or(from, "no node"), cmp.Or(to, "no node")), fmt.Sprint(shard)
		target, line, body = "shards/"+p.Subject, p.Subject, map[string]any{"from": from, "to": to}
		for _, end := range []string{"from", "to"} {
			if node := r.FormValue(end); node != "" {
				line += " --" + end + " " + web.Quote(node)
			}
		}
		line += " --wait"
	case p.Verb == "cancel" && err == nil:
		p.Title, p.Subject, p.Button = "Cancel the move of "+name, fmt.Sprint(shard), "Cancel the move"
		target, line = "shards/"+p.Subject, p.Subject
	case p.Verb == "transfer" && err == nil:
		p.Title, p.Subject = fmt.Sprintf("Make %s the leader of %s", to, name), fmt.Sprint(shard)
		target, line, body = "shards/"+p.Subject, p.Subject+" --to "+web.Quote(to), map[string]any{"to": to}
	case p.Verb == "split" && err == nil:
		p.Title, p.Subject = fmt.Sprintf("Split shard %d", shard), fmt.Sprint(shard)
		target, line = "shards/"+p.Subject, p.Subject+" --wait"
	case p.Verb == "merge" && err == nil && unpaired == nil:
		p.Title, p.Subject, p.With = fmt.Sprintf("Merge the shards %d and %d", shard, with), fmt.Sprint(shard), placement.ShardID(with)
		target, line, body = "shards/"+p.Subject, fmt.Sprintf("%d %d --wait", shard, with), map[string]any{"with": with}
	default:
		c.notice(w, r, http.StatusBadRequest, "There is no such change", "Choose one on the Change page.")
		return
	}
	p.Command = command(r, "vertebra cluster "+p.Verb+" "+line)
	status := http.StatusOK
	switch sent := web.ConfirmationOf(r); {
	case r.Method != http.MethodPost:
	case !strings.EqualFold(strings.TrimSpace(r.PostFormValue("sure")), p.Subject):
		status, p.Problem = http.StatusBadRequest, "Nothing was changed: type "+p.Subject+" to confirm."
	default:
		result := c.changes.Once(sent.RequestID, func() attempt {
			return c.apply(r, p, sent, "/cluster/v1/"+strings.TrimPrefix(target+"/"+p.Verb, "/"), body)
		})
		switch {
		case result.Response.OK():
			http.Redirect(w, r, Path+"?changed="+sent.RequestID, http.StatusSeeOther)
			return
		case result.Response.Status != 0:
			c.notice(w, r, result.Response.Status, "The cluster did not confirm the change", changeProblem(result.Response))
			return
		}
		status = http.StatusConflict
		p.Problem = "Nothing was changed: the cluster has changed since the dry run. Review the new result and confirm again."
	}
	if p.Outlook, err = c.config.Preview(p.Intent); err != nil {
		status, p.Problem, p.Refusal = http.StatusConflict, "", web.Sentence(err.Error())
	}
	p.Confirmation = web.NewConfirmation(digest(p.Intent, p.Outlook))
	resp(status)
}

// changeProblem explains why a change failed. The text of a 503 is a chain of internal errors, which the node's log has.
func changeProblem(resp web.Response) string {
	if resp.Status != http.StatusServiceUnavailable {
		return web.Capital(resp.Reason())
	}
	return "The cluster is not responding just now. Before you try again, look at the cluster page: it says what is " +
		"wrong, and whether the change has begun."
}

// apply makes a change, provided that its dry run still has the result that the operator has confirmed.
func (c *Console) apply(r *http.Request, p changePage, sent web.Confirmation, target string, body any) attempt {
	outlook, err := c.config.Preview(p.Intent)
	if err != nil || digest(p.Intent, outlook) != sent.Seen {
		return attempt{}
	}
	return attempt{Title: p.Title, Intent: p.Intent, NewShard: outlook.Split.New, Cancelled: outlook.Cancelled.ID,
		At: p.Status.At, seenFinished: new(atomic.Bool), Response: c.call(web.Detached(r), target, body, nil)}
}

// digest identifies the result of a dry run.
func digest(intent placement.Intent, outlook placement.Forecast) string {
	sum := sha256.New()
	fmt.Fprint(sum, intent, outlook.Blocked, outlook.Warnings, outlook.Waits, outlook.Cancelled.ID, outlook.Split.New,
		outlook.Split.Generation)
	for _, m := range outlook.Moves {
		fmt.Fprint(sum, m.Shard, m.Remove, m.Add)
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}
