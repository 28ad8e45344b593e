package console

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/web"
)

const (
	// lettersPerPage is about how many dead letters a page lists. The form that resends them all must stay within the
	// limit on a form's size.
	lettersPerPage = 50
	// maxLateWebhooks is about how many webhooks the page lists.
	maxLateWebhooks = 100
	// resendRest is how long an unused page follows a resend. Each update is an entry in the audit log.
	resendRest = time.Minute
)

type deadLetter struct{ ID, Kind, Workflow, EventType, Since, Reason, Command string }

// letterGroup holds a page's dead letters for one mailbox or webhook.
type letterGroup struct {
	To      string
	Letters []deadLetter
}

// lateWebhook omits the URL, which may hold a secret.
type lateWebhook struct {
	ID, Reason string
	Lag        time.Duration
}

// lateWebhooks returns the webhooks that fail or are over a minute behind, and whether those are all.
func (c *Console) lateWebhooks(r *http.Request) (late []lateWebhook, complete bool) {
	for behind := ""; len(late) < maxLateWebhooks; {
		resp := c.call(r, "/admin/v1/events/webhooks?behind="+behind, nil, nil)
		page := resp.Get("webhooks").Array()
		if len(page) == 0 {
			return late, resp.OK()
		}
		for _, w := range page {
			hook := lateWebhook{w.Get("id").Str, w.Get("reason").Str, time.Duration(w.Get("lagSeconds").Int()) * time.Second}
			if hook.Reason != "" || hook.Lag > time.Minute {
				late = append(late, hook)
			}
			behind = hook.ID
		}
	}
	return late, false
}

// resent is the result of sending dead letters again. Failure is the response for the first that was not sent, if any.
type resent struct {
	IDs []string
	// Gone counts the letters that had already been resent or discarded.
	Gone    int
	Failure *web.Response
}

// resend sends the form's letters again, and stops at the first that fails.
func (c *Console) resend(r *http.Request) (result resent) {
	for _, id := range r.PostForm["id"] {
		switch resp := c.call(web.Detached(r), "/admin/v1/events/resend", map[string]string{"id": id}, nil); {
		case resp.OK():
			result.IDs = append(result.IDs, id)
		case resp.Status == http.StatusNotFound:
			result.Gone++
		default:
			result.Failure = &resp
			return result
		}
	}
	return result
}

// deadLetters lists dead letters and late webhooks. A POST resends letters.
func (c *Console) deadLetters(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost {
		id := web.ConfirmationOf(r).RequestID
		switch result := c.resends.Once(id, func() resent { return c.resend(r) }); {
		case result.Failure == nil:
			// A letter that fails again keeps its ID, and so returns to the page that it was on.
			next := url.Values{"sent": {id}, "from": {r.URL.Query().Get("from")}}
			http.Redirect(w, r, lettersPath+"?"+next.Encode(), http.StatusSeeOther)
		case len(result.IDs) == 0:
			c.notice(w, r, result.Failure.Status, "The dead letter was not sent again", result.Failure.Reason())
		default:
			c.notice(w, r, result.Failure.Status, "Only "+strconv.Itoa(len(result.IDs))+" of the dead letters were sent again", result.Failure.Reason())
		}
		return
	}
	body := c.readLetters(r)
	page := c.page(r, "Dead letters", lettersPath, body)
	if body.Pending > 0 { // a delivery is tried after the response to its resend
		page.Every, page.Rest = updateEvery, resendRest
	}
	c.pages.Render(w, http.StatusOK, "letters", page)
}

// lettersPage is the body of the page "letters".
type lettersPage struct {
	Answer web.Response
	Groups []letterGroup
	Count  int
	// Continued is set on every page but the first. If set, Next is the URL of the next page.
	Continued   bool
	Next        string
	Webhooks    []lateWebhook
	AllWebhooks bool
	// Sent is the operator's latest resend. Returned has the reason of each of its letters that is in the list again,
	// and Pending counts the others.
	Sent     resent
	Returned []string
	Pending  int
	Command  string
}

func (c *Console) readLetters(r *http.Request) lettersPage {
	from := r.URL.Query().Get("from")
	query := url.Values{"limit": {strconv.Itoa(lettersPerPage)}, "from": {from}}
	sent, _ := c.resends.Find(r.URL.Query().Get("sent")) // before the list, which must not precede the resend
	p := lettersPage{Answer: c.call(r, "/admin/v1/events/dead-letters?"+query.Encode(), nil, nil), Continued: from != "",
		Command: command(r, "vertebra events dead-letters")}
	for _, l := range p.Answer.Get("letters").Array() {
		id, to, reason := l.Get("id").Str, l.Get("to").Str, letterReason(l.Get("reason").Str)
		if slices.Contains(sent.IDs, id) {
			p.Returned = append(p.Returned, reason)
		}
		i := slices.IndexFunc(p.Groups, func(g letterGroup) bool { return g.To == to })
		if i < 0 {
			i, p.Groups = len(p.Groups), append(p.Groups, letterGroup{To: to})
		}
		p.Groups[i].Letters = append(p.Groups[i].Letters, deadLetter{
			ID: id, Kind: l.Get("kind").Str, Workflow: l.Get("workflow").Str, EventType: l.Get("eventType").Str,
			Since: time.UnixMicro(l.Get("since").Int()).UTC().Format(time.DateTime), Reason: reason,
			Command: command(r, "vertebra events resend "+web.Quote(id)),
		})
		p.Count++
	}
	if next := p.Answer.Get("next").Str; next != "" {
		p.Next = lettersPath + "?from=" + url.QueryEscape(next)
	}
	p.Sent, p.Pending = sent, len(sent.IDs)-len(p.Returned)
	p.Webhooks, p.AllWebhooks = c.lateWebhooks(r)
	return p
}

// Causes returns the distinct reasons for which letters have returned.
func (p lettersPage) Causes() []string {
	return slices.Compact(slices.Sorted(slices.Values(p.Returned)))
}

// letterReason returns why a delivery failed, without the errors before it, which only tell the outbox that one delivery
// or all of them are undeliverable.
func letterReason(reason string) string {
	if _, cause, found := strings.Cut(reason, "deliverable: "); found {
		reason = cause
	}
	return web.Sentence(web.Capital(reason))
}
