package validate

import (
	"strings"
	"testing"

	"golang.org/x/net/html"

	"vertebra/api/fhir"
)

// narratives maps markup to the description of its active content.
var narratives = map[string]string{
	`<p>Takes <b>one</b> a day &lt;script&gt; onclick=a javascript: the language</p>`:           "",
	`<table style="color:red" class="a"><tr><td title="javascript: a">1<br/></td></tr></table>`: "",
	`<a href="https://example.org/javascript:a">a</a><img src="data:image/png;base64,AAAA"/>`:   "",
	`<!-- <script> --><?xml version="1.0"?><style>p{margin:0}</style><![CDATA[a < b]]>`:         "",
	`<p>Unclosed <b>markup < 5`: "",

	`<script>a()</script>`:                             "a script",
	`<SCRIPT/src="a">`:                                 "a script",
	`<h:script xmlns:h="a"/>`:                          "a script",
	`<svg><script>a()</script></svg>`:                  "a script",
	`<title><script>a()</script></title>`:              "a script",
	`<textarea/><script>a()</script>`:                  "a script",
	`<![CDATA[><script>a()</script>]]>`:                "a script",
	`<![CDATA[><!--]]><script>a()</script>-->`:         "a script",
	`<noscript><p title="</noscript><img onerror=a>">`: "an event attribute",
	`<p OnMouseOver = "a()">`:                          "an event attribute",
	`<a href=" JaVa&#x09;script&colon;a()">`:           "a link that runs a script",
	`<svg><a xlink:href="javascript:a()">`:             "a link that runs a script",
	`<a href="data:text/html,a">`:                      "a link that runs a script",
	`<p style="background:url(javascript:a())">`:       "a link that runs a script",
	`<form action="https://example.org">`:              "a form",
	`<iframe src="a">`:                                 "a frame",
	`<object data="a">`:                                "an embedded object",
	`<embed src="a">`:                                  "an embedded object",
	`<!DOCTYPE div [<!ENTITY a "b">]>`:                 "a style sheet instruction or an entity declaration",
	`<?a ><!-- ?><script>a()</script> -->`:             "a comment or an instruction whose end is ambiguous",
}

func TestActiveContent(t *testing.T) {
	t.Parallel()
	for markup, want := range narratives {
		if got := activeContent(`<div xmlns="http://www.w3.org/1999/xhtml">` + markup + `</div>`); got != want {
			t.Errorf("%s: got %q, want %q", markup, got, want)
		}
	}
}

func TestDropActiveNarratives(t *testing.T) {
	t.Parallel()
	v, err := fhir.ParseJSON([]byte(`{"text":{"div":"<p>a</p>"},"contained":[{"id":"b","text":{"div":"<script>"}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	DropActiveNarratives(v)
	if v.Get("text") == nil || string(v.Get("contained").JSON()) != `[{"id":"b"}]` {
		t.Errorf("got %s", v.JSON())
	}
}

// FuzzActiveContent checks that an HTML parser finds no script in a narrative that is accepted.
func FuzzActiveContent(f *testing.F) {
	for markup := range narratives {
		f.Add(markup)
	}
	f.Fuzz(func(t *testing.T, markup string) {
		page, err := html.Parse(strings.NewReader(markup))
		if err != nil || activeContent(markup) != "" {
			return
		}
		for node := range page.Descendants() {
			active := node.Type == html.ElementNode && node.Data == "script"
			for _, a := range node.Attr {
				active = active || strings.HasPrefix(a.Key, "onclick") && !strings.Contains(a.Key, ":")
			}
			if active {
				t.Errorf("%q is accepted with an active %s", markup, node.Data)
			}
		}
	})
}
