package recordview

import (
	"net/http"
	"strings"

	"vertebra/api/web"
)

// operatorPanels holds the panels that need the admin API, which a user's token does not cover. They appear only in a
// sandbox, whose admin port is open to the same user.
type operatorPanels struct {
	// HistoryCall and EventsCall are empty where they were not made.
	HistoryCall, EventsCall panel[struct{}]
	History                 web.History
	Events                  []timelineEntry
	Subscribers             []subscriber
}

// subscriber is a subscription that names the person.
type subscriber struct{ Owner, Endpoint, Criteria, Since string }

func (v *view) readOperatorPanels(r *http.Request, number string) (p operatorPanels) {
	body := `{"nhsNumber":"` + number + `"}`
	responses := web.Client{Handler: v.Operator, Browser: r}.DoAll(
		web.Request{Method: http.MethodPost, Target: "/admin/v1/history", Body: body},
		web.Request{Method: http.MethodPost, Target: "/admin/v1/events/person", Body: body})
	for i := range responses {
		responses[i].Curl = strings.Replace(responses[i].Curl, web.Origin(r), v.Console, 1)
	}
	p.HistoryCall.Calls, p.EventsCall.Calls = responses[:1], responses[1:]
	p.History = web.ReadHistory(responses[0], web.Date)
	for _, e := range responses[1].Get("events").Array() {
		p.Events = append(p.Events, timelineEntry{At: e.Get("time").Str, What: e.Get("type").Str})
	}
	for _, s := range responses[1].Get("subscriptions").Array() {
		p.Subscribers = append(p.Subscribers, subscriber{s.Get("owner").Str, s.Get("endpoint").Str, s.Get("criteria").Str, s.Get("created").Str})
	}
	return p
}
