package console

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"vertebra/api/web"
)

const (
	// lettersPerPage is about how many dead letters a page lists. The form that resends them all must stay within the
	// limit on a form's size.
	lettersPerPage = 50
	// maxLateWebhooks is about how many webhooks the page lists.
	maxLateWebhooks = 100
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
	// Gone counts the letters that had already been resent or discarded.
	Count, Gone int
	Failure     *web.Response
}

// resend sends the form's letters again, and stops at the first that fails.
func (c *Console) resend(r *http.Request) (result resent) {
	for _, id := range r.PostForm["id"] {
		switch resp := c.call(web.Detached(r), "/admin/v1/events/resend", map[string]string{"id": id}, nil); {
		case resp.OK():
			result.Count++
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
			http.Redirect(w, r, lettersPath+"?sent="+id, http.StatusSeeOther)
		case result.Count == 0:
			c.notice(w, r, result.Failure.Status, "The dead letter was not sent again", result.Failure.Reason())
		default:
			c.notice(w, r, result.Failure.Status, "Only "+strconv.Itoa(result.Count)+" of the dead letters were sent again", result.Failure.Reason())
		}
		return
	}
	c.pages.Render(w, http.StatusOK, "letters", c.page(r, "Dead letters", lettersPath, c.readLetters(r)))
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
	Sent        resent
	Command     string
}

func (c *Console) readLetters(r *http.Request) lettersPage {
	from := r.URL.Query().Get("from")
	query := url.Values{"limit": {strconv.Itoa(lettersPerPage)}, "from": {from}}
	p := lettersPage{Answer: c.call(r, "/admin/v1/events/dead-letters?"+query.Encode(), nil, nil), Continued: from != "",
		Command: command(r, "vertebra events dead-letters")}
	for _, l := range p.Answer.Get("letters").Array() {
		id, to := l.Get("id").Str, l.Get("to").Str
		i := slices.IndexFunc(p.Groups, func(g letterGroup) bool { return g.To == to })
		if i < 0 {
			i, p.Groups = len(p.Groups), append(p.Groups, letterGroup{To: to})
		}
		p.Groups[i].Letters = append(p.Groups[i].Letters, deadLetter{
			ID: id, Kind: l.Get("kind").Str, Workflow: l.Get("workflow").Str, EventType: l.Get("eventType").Str,
			Since: time.UnixMicro(l.Get("since").Int()).UTC().Format(time.DateTime), Reason: l.Get("reason").Str,
			Command: command(r, "vertebra events resend "+web.Quote(id)),
		})
		p.Count++
	}
	if next := p.Answer.Get("next").Str; next != "" {
		p.Next = lettersPath + "?from=" + url.QueryEscape(next)
	}
	p.Sent, _ = c.resends.Find(r.URL.Query().Get("sent"))
	p.Webhooks, p.AllWebhooks = c.lateWebhooks(r)
	return p
}
