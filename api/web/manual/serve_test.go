package manual

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"vertebra/api/web"
)

func filesOf(texts map[string]string) fstest.MapFS {
	files := fstest.MapFS{}
	for name, text := range texts {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return files
}

func TestServe(t *testing.T) {
	mux := http.NewServeMux()
	Mount(mux, filesOf(map[string]string{
		"README.md":    "# Index\n\n| page |\n|---|\n| [Z](guides/z.md#the-_since-field) |\n",
		"images/d.svg": "<svg/>",
		"guides/a.md":  "# Unlisted\n\n<script>alert(1)</script>\n\n[doc.go](../../api/doc.go)\n",
		"guides/z.md": "# Listed\n\n## The `_since` field\n\n## Twice\n\n## Twice\n\n![A diagram](../images/d.svg) " +
			"[up](../README.md) [the *code*](../../api/doc.go) [site](https://example.com/a.md)\n",
	}), func(_ *http.Request, title, current string, body any) web.Page {
		links := []web.Link{{Text: "Manual", URL: Path}, {Text: "API", URL: APIPath}}
		return web.Page{Title: title, Current: current, Body: body, Links: links}
	})
	for _, c := range []struct {
		path   string
		status int
		want   string
	}{
		{"/manual", 200, `<td><a href="/manual/guides/z#the-_since-field">`},
		{"/manual/", 200, `aria-current="page">Manual`},
		{"/manual/guides/z.md", 200, "<title>Listed ·"},
		{"/manual/guides/z", 200, `<h2 id="the-_since-field">`},
		{"/manual/guides/z", 200, `<a href="#twice-1">Twice</a>`},
		{"/manual/guides/z", 200, `<img src="/manual/images/d.svg" alt="A diagram"> <a href="/manual">up</a>`},
		{"/manual/guides/z", 200, `the <em>code</em> (api/doc.go in the source) <a href="https://example.com/a.md">`},
		{"/manual/guides/a", 200, `Listed</a></li><li><a href="/manual/guides/a" aria-current="page">Unlisted`},
		{"/manual/guides/a", 200, "raw HTML omitted"},
		{"/manual/guides/a", 200, "<p>api/doc.go in the source</p>"},
		{"/manual/images/d.svg", 200, "<svg/>"},
		{"/manual/images", 404, "no such page"},
		{"/manual/missing", 404, "no such page"},
		{"/docs", 200, `aria-current="page">API`},
		{"/docs/docs.js", 200, "/openapi3.json"},
		{"/docs/docs.css", 200, ".manual"},
		{"/docs/..%2Ftemplates%2Fapi.html", 404, "no such page"},
	} {
		request, response := httptest.NewRequest(http.MethodGet, c.path, nil), httptest.NewRecorder()
		mux.ServeHTTP(response, request)
		if !Serves(request) || response.Code != c.status || !strings.Contains(response.Body.String(), c.want) {
			t.Errorf("%s: want %d with %s, got %d:\n%s", c.path, c.status, c.want, response.Code, response.Body)
		}
	}
	for path, method := range map[string]string{"/manuals": http.MethodGet, "/docs": http.MethodPost} {
		if Serves(httptest.NewRequest(method, path, nil)) {
			t.Errorf("%s %s does not reach the API", method, path)
		}
	}
}
