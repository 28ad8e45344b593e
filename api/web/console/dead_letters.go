package console

import (
	"net/http"
	"strconv"
	"time"

	"vertebra/api/web"
)

// maxLetters is how many dead letters the page lists.
const maxLetters = 100

type deadLetter struct{ ID, To, Kind, Since, Reason, Command string }

// lateWebhook omits the URL, which may hold a secret.
type lateWebhook struct {
	ID, Reason string
	Lag        time.Duration
}

// lateWebhooks returns the webhooks that fail or are over a minute behind. It stops at a page that cannot be read.
func (c *Console) lateWebhooks(r *http.Request) (late []lateWebhook) {
	for behind := ""; len(late) < maxLetters; {
		page := c.call(r, "/admin/v1/events/webhooks?behind="+behind, nil, nil).Get("webhooks").Array()
		if len(page) == 0 {
			break
		}
		for _, w := range page {
			hook := lateWebhook{w.Get("id").Str, w.Get("reason").Str, time.Duration(w.Get("lagSeconds").Int()) * time.Second}
			if hook.Reason != "" || hook.Lag > time.Minute {
				late = append(late, hook)
			}
			behind = hook.ID
		}
	}
	return late
}

// resent is the result of sending dead letters again. Failure is the response for the first that was not sent, if any.
type resent struct {
	Count   int
	Failure *web.Response
}

// resend sends the form's letters again, and stops at the first that fails.
func (c *Console) resend(r *http.Request) (result resent) {
	ids := r.PostForm["id"]
	for _, id := range ids[:min(len(ids), maxLetters)] {
		if resp := c.call(web.Detached(r), "/admin/v1/events/resend", map[string]string{"id": id}, nil); !resp.OK() {
			result.Failure = &resp
			break
		}
		result.Count++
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
	body := struct {
		Answer   web.Response
		Letters  []deadLetter
		Webhooks []lateWebhook
		Sent     resent
		More     bool
		Command  string
	}{Answer: c.call(r, "/admin/v1/events/dead-letters?limit="+strconv.Itoa(maxLetters), nil, nil), Command: command(r, "vertebra events dead-letters")}
	for _, l := range body.Answer.Get("letters").Array() {
		id := l.Get("id").Str
		body.Letters = append(body.Letters, deadLetter{id, l.Get("to").Str, l.Get("kind").Str, time.UnixMicro(l.Get("since").Int()).UTC().Format(time.DateTime),
			l.Get("reason").Str, command(r, "vertebra events resend "+web.Quote(id))})
	}
	body.Sent, _ = c.resends.Find(r.URL.Query().Get("sent"))
	body.Webhooks = c.lateWebhooks(r)
	body.More = len(body.Letters) >= maxLetters
	c.pages.Render(w, http.StatusOK, "letters", c.page(r, "Dead letters", lettersPath, body))
}
