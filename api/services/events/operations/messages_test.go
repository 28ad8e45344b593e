package operations

import (
	"testing"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/framework/service"
	"vertebra/api/services/events"
)

func TestResponseFormat(t *testing.T) {
	const xml, json = events.FormatXML, events.FormatJSON
	for _, c := range []struct{ query, accept, contentType, body, want string }{
		{want: json},
		{query: "_format=xml", accept: json, want: xml},
		{accept: json + ";q=0.5, " + xml, want: xml},
		{accept: xml + ";q=0", want: json},
		{accept: json, contentType: xml, want: json},
		{accept: "*/*", contentType: xml, want: xml},
		{body: "<Bundle/>", want: xml},
		{body: " {}", want: json},
	} {
		headers := map[string][]string{"Accept": {c.accept}, "Content-Type": {c.contentType}}
		request := service.RequestInfo{Query: c.query, Header: func(name string) []string { return headers[name] }}
		if c.body != "" {
			request.Body = &httpbody.HttpBody{Data: []byte(c.body)}
		}
		if got := responseFormat(request); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
