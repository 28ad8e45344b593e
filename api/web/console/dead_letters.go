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

// deadLetters lists dead letters. A POST resends one.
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
		Sent, More bool
		Command    string
	}{Answer: c.call(r, "/admin/v1/events/dead-letters?limit="+strconv.Itoa(maxLetters), nil, nil), Sent: r.URL.Query().Has("sent"), Command: command(r, "vertebra events dead-letters")}
	for _, l := range body.Answer.Get("letters").Array() {
		id := l.Get("id").Str
		body.Letters = append(body.Letters, deadLetter{id, l.Get("to").Str, l.Get("kind").Str, time.UnixMicro(l.Get("since").Int()).UTC().Format(time.DateTime),
			l.Get("reason").Str, command(r, "vertebra events resend "+web.Quote(id))})
	}
	body.More = len(body.Letters) >= maxLetters
	c.pages.Render(w, http.StatusOK, "letters", c.page(r, "Dead letters", lettersPath, body))
}
