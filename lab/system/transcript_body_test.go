package system

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
)

// edit applies a transcript line that builds the request body.
func (p *transcriptPlayer) edit(t *testing.T, line string) {
	t.Helper()
	path, rest, edits := strings.Cut(line, " ")
	if !edits {
		body, err := os.ReadFile(filepath.Join("testdata", "cases", filepath.FromSlash(path)))
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(body, &p.request.tree); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		return
	}
	var value any
	if want, ok := strings.CutPrefix(rest, "= "); ok {
		if err := json.Unmarshal([]byte(want), &value); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	p.request.tree = placed(p.request.tree, strings.Split(path, "."), value, rest == "!")
}

// placed returns tree with the value at path set, or removed if gone is true.
func placed(tree any, path []string, value any, gone bool) any {
	if len(path) == 0 {
		return value
	}
	if list, ok := tree.([]any); ok {
		n, err := strconv.Atoi(path[0])
		switch {
		case err != nil || n < 0 || n > len(list):
		case gone && len(path) == 1 && n < len(list):
			return append(list[:n:n], list[n+1:]...)
		case n == len(list):
			return append(list, placed(nil, path[1:], value, gone))
		default:
			list[n] = placed(list[n], path[1:], value, gone)
		}
		return list
	}
	object, ok := tree.(map[string]any)
	if !ok {
		object = map[string]any{}
	}
	if gone && len(path) == 1 {
		delete(object, path[0])
	} else {
		object[path[0]] = placed(object[path[0]], path[1:], value, gone)
	}
	return object
}

// name stores a value from the response or the request in a variable.
func (p *transcriptPlayer) name(t *testing.T, line string) {
	t.Helper()
	name, path, _ := strings.Cut(line, " ")
	from := p.body
	if rest, ok := strings.CutPrefix(path, "@"); ok {
		path, from = rest, p.request.body.Bytes()
	}
	value := gjson.GetBytes(from, path).String()
	if value == "" {
		t.Fatalf("nothing to name %s: %d %.500s", line, p.status, p.body)
	}
	p.names[name] = value
}

// fill encodes the request body and expands its variables.
func (p *transcriptPlayer) fill(t *testing.T) {
	t.Helper()
	body := p.request.body.Bytes()
	if p.request.tree != nil {
		var err error
		if body, err = json.Marshal(p.request.tree); err != nil {
			t.Fatal(err)
		}
	}
	text := p.filled(string(body))
	p.request.body.Reset()
	p.request.body.WriteString(text)
}

var transcriptName = regexp.MustCompile(`\{(now|today|[a-z]+)([+-]\d+)?(d)?\}`)

// filled expands the variables in text, leaving unknown ones unchanged.
func (p *transcriptPlayer) filled(text string) string {
	return transcriptName.ReplaceAllStringFunc(text, func(match string) string {
		parts := transcriptName.FindStringSubmatch(match)
		days, _ := strconv.Atoi(parts[2])
		at := p.now.UTC().AddDate(0, 0, days)
		switch parts[1] {
		case "now":
			return at.Format(time.RFC3339)
		case "today":
			return calendar.DayOf(p.now).AddDays(days).String()
		}
		if value, ok := p.names[parts[1]]; ok {
			return value
		}
		return match
	})
}

// The node rejects a repeated order whose times differ, so a transcript must not depend on when each request is sent.
func TestTranscriptRequestsShareOneTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &transcriptPlayer{names: map[string]string{}}
		p.runSteps(t, "> GET /{now}")
		first := p.request.path
		time.Sleep(time.Minute)
		p.step(t, "> GET /{now}")
		if want := "/2000-01-01T00:00:00Z"; first != want || p.request.path != want {
			t.Errorf("paths = %q and %q, want %q for both", first, p.request.path, want)
		}
	})
}
