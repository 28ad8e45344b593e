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

// deadLetters lists dead letters and late webhooks. A POST resends a letter.
func (c *Console) deadLetters(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost {
		if sent := c.call(r, "/admin/v1/events/resend", map[string]string{"id": r.PostFormValue("id")}, nil); !sent.OK() {
			c.notice(w, r, sent.Status, "The dead letter was not sent again", sent.Reason())
			return
		}
		http.Redirect(w, r, lettersPath+"?sent", http.StatusSeeOther)
		return
	}
	body := struct {
		Answer     web.Response
		Letters    []deadLetter
		Webhooks   []lateWebhook
		Sent, More bool
		Command    string
	}{Answer: c.call(r, "/admin/v1/events/dead-letters?limit="+strconv.Itoa(maxLetters), nil, nil), Sent: r.URL.Query().Has("sent"), Command: command(r, "vertebra events dead-letters")}
	for _, l := range body.Answer.Get("letters").Array() {
		id := l.Get("id").Str
		body.Letters = append(body.Letters, deadLetter{id, l.Get("to").Str, l.Get("kind").Str, time.UnixMicro(l.Get("since").Int()).UTC().Format(time.DateTime),
			l.Get("reason").Str, command(r, "vertebra events resend "+web.Quote(id))})
	}
	body.Webhooks = c.lateWebhooks(r)
	body.More = len(body.Letters) >= maxLetters
	c.pages.Render(w, http.StatusOK, "letters", c.page(r, "Dead letters", lettersPath, body))
}
