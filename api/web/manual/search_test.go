package manual

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"vertebra/api/web"
)

func searchFixture() fs.FS {
	filler := strings.Repeat("filler ", 100)
	return filesOf(map[string]string{
		"a.md": "# Nodes\n\nA node can restore a shard.\n\n## Leases\n\nA lease is for one read. Each read extends the lease.\n\n" +
			"## Flags\n\n| flag | use |\n|---|---|\n| `--read-lease` | faster |\n\n## Long\n\n" +
			"needle " + filler + "needle\nthread --needle " + filler + "\n\n## Logging in\n\n```sh\necho '<img src=x>' Café\n```\n",
		"b.md": "# Backups\n\nKeep three.\n\n## Restoring\n\nStop first.\n\n### Limits\n\nOne portal.\n\n" +
			"### Limits\n\nOne port. <!-- invisible -->\n",
		"c.md": "Untitled.\n\n" + strings.Repeat("## Again\n\nrepeated\n\n", maxHits+1),
	})
}

// searcher mounts a manual, and returns a function that requests the results for a query.
func searcher(files fs.FS) func(query string) (status int, html string) {
	mux := http.NewServeMux()
	Mount(mux, files, func(_ *http.Request, title, _ string, body any) web.Page { return web.Page{Title: title, Body: body} })
	return func(query string) (int, string) {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/manual/search?q="+url.QueryEscape(query), nil))
		return w.Code, w.Body.String()
	}
}

var hitLink = regexp.MustCompile(`<h2><a href="/manual/?([^"]*)"`)

func hitsIn(html string) (links []string) {
	for _, match := range hitLink.FindAllStringSubmatch(html, -1) {
		links = append(links, match[1])
	}
	return links
}

func TestSearchRanksSections(t *testing.T) {
	search := searcher(searchFixture())
	for _, c := range []struct{ name, query, want string }{
		{"a heading before text, in any word form", "RESTORED", "b#restoring a"},
		{"a phrase before scattered words", "read lease", "a#flags a#leases"},
		{"a flag before a word", "--read", "a#flags a#leases"},
		{"a word before a prefix", "port", "b#limits-1 b#limits"},
		{"no short prefixes", "po", ""},
		{"all words are required", "restore shard", "a"},
		{"stop words are optional", "how do I restore my shard?", "a"},
		{"only stop words", "each", "a#leases"},
		{"the title supplies a word", "backup restore", "b#restoring"},
		{"a title lists its page once", "backups", "b"},
		{"code", "CAFÉ", "a#logging-in"},
		{"text before any heading", "untitled", "c"},
		{"comments", "invisible", ""},
		{"no syntax", `.* "(`, ""},
	} {
		_, html := search(c.query)
		if got := strings.Join(hitsIn(html), " "); got != c.want || strings.Contains(html, "No section has all") {
			t.Errorf("%s: %q finds %q, want the complete matches %q", c.name, c.query, got, c.want)
		}
	}
}

func TestSearchPage(t *testing.T) {
	search := searcher(searchFixture())
	for _, c := range []struct {
		query  string
		status int
		want   string
	}{
		{" ", 200, "Type a few words"},
		{"zebra", 200, "No results for"},
		{"zebra shard", 200, "No section has all of these words"},
		{"shards", 200, "<p>A node can restore a <mark>shard</mark>.</p>"},
		{"faster", 200, "--read-lease · <mark>faster</mark>"},
		{"needle thread", 200, "<p>… " + strings.Repeat("filler ", snippetLead) + "<mark>needle</mark> <mark>thread</mark>"},
		{"needle", 200, "filler …</p>"},
		{"--needle", 200, "--<mark>needle</mark>"},
		{"img", 200, "&lt;<mark>img</mark> src=x&gt;"},
		{`"><b>`, 200, `value="&#34;&gt;&lt;b&gt;"`},
		{"repeated", 200, "31 results"},
		{"repeated", 200, "the best 30."},
		{strings.Repeat("é", maxQueryLength), 200, "No results"},
		{strings.Repeat("é", maxQueryLength+1), 400, "at most 32 words and 200 characters"},
		{strings.Repeat("a ", maxTerms-1) + "shard", 200, "1 result for"},
		{strings.Repeat("a ", maxTerms) + "shard", 400, "too long"},
	} {
		if status, html := search(c.query); status != c.status || !strings.Contains(html, c.want) {
			t.Errorf("%q: want %d with %s, got %d:\n%s", c.query, c.status, c.want, status, html)
		}
	}
}

// countingFS counts the files that are opened.
type countingFS struct {
	fs.FS
	opened int
}

func (c *countingFS) Open(name string) (fs.File, error) {
	c.opened++
	return c.FS.Open(name)
}

func TestManualIsReadOnceAndOnDemand(t *testing.T) {
	files := &countingFS{FS: searchFixture()}
	search := searcher(files)
	atStart := files.opened
	search("node")
	afterFirst := files.opened
	search("shard")
	if atStart != 0 || afterFirst == 0 || files.opened != afterFirst {
		t.Errorf("opened %d files at the start, %d after one search and %d after two", atStart, afterFirst, files.opened)
	}
}

func TestSearchFindsEveryPageByItsTitle(t *testing.T) {
	b, err := load(os.DirFS("../../../docs"))
	if err != nil {
		t.Fatal(err)
	}
	x := newIndex(b)
	for url, p := range b.pages {
		q, _ := x.parseQuery(p.title)
		hits := x.search(q).Hits
		onPage := func(h hit) bool { return strings.HasPrefix(h.URL+"#", url+"#") }
		if !slices.ContainsFunc(hits[:min(len(hits), 10)], onPage) {
			t.Errorf("%s is not among the first ten results for %q", url, p.title)
		}
	}
	procedure := regexp.MustCompile(`RUNBOOK#(replace-a-failed-node|a-node-is-lost)|cluster#replacing-a-node`)
	for _, words := range []string{"replace a failed node", "replace a node", "node died", "dead node"} {
		q, _ := x.parseQuery(words)
		if first := x.search(q).Hits[0]; !procedure.MatchString(first.URL) {
			t.Errorf("the first result for %q is %s", words, first.URL)
		}
	}
}

func FuzzSearch(f *testing.F) {
	for _, seed := range []string{"", "restoring nodes", `"><img src=x>`, "İȺ\xff\x00ies", "filler filler needle"} {
		f.Add(seed)
	}
	search := searcher(searchFixture())
	f.Fuzz(func(t *testing.T, query string) {
		status, html := search(query)
		if status != 200 && status != 400 || !utf8.ValidString(html) || strings.Contains(html, "<img") || len(html) > 32<<10 {
			t.Errorf("%q: status %d:\n%s", query, status, html)
		}
	})
}
