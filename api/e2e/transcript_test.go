package e2e

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

var rewrite = flag.Bool("rewrite", false, "write what the edge answers into the transcripts")

// TestTranscripts replays each testdata/*.txt file against a real listener, with the patients of
// testdata/people.ndjson. Lines that start with > are sent. Lines with < are the expected status, sorted headers and
// body. Lines with = change the cluster's state. After an intended change, run with -rewrite and review the diff.
func TestTranscripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no transcripts", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			r := newRig(t, edge.Limits{})
			r.load(t, "testdata/people.ndjson")
			for _, persona := range []string{"user:clinician", "user:ndop", "app:deid", "la:E08000035", "la:E08000016"} {
				r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := r.converse(t, r.serve(t).URL, string(text))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(text) {
				t.Errorf("the conversation went differently:\n%s", difference(string(text), got))
			}
			if strings.Contains(r.log.String(), "9000000") {
				t.Error("an NHS number was logged")
			}
		})
	}
}

// converse replays a transcript and returns it with the actual responses.
func (r *rig) converse(t *testing.T, base, transcript string) string {
	t.Helper()
	var out, request strings.Builder
	for line := range strings.Lines(transcript) {
		switch {
		case strings.HasPrefix(line, ">"):
			request.WriteString(strings.TrimPrefix(strings.TrimPrefix(line, ">"), " "))
			out.WriteString(line)
		case strings.HasPrefix(line, "<"):
			// Replaced by the actual response.
		case strings.HasPrefix(line, "="):
			r.arrange(t, strings.Fields(line)[1:])
			out.WriteString(line)
		default:
			if request.Len() > 0 {
				out.WriteString(exchange(t, base, request.String()))
				request.Reset()
			}
			out.WriteString(line)
		}
	}
	if request.Len() > 0 {
		out.WriteString(exchange(t, base, request.String()))
	}
	return out.String()
}

// arrange applies a state line. "behind 1 stale 7s leaderless" means that the local replica lacks one mutation, is
// seven seconds old and cannot reach a leader. "merged 9000000017 9000000009" merges the first number into the second,
// and "parted 9000000017" loads a number unmerged.
func (r *rig) arrange(t *testing.T, words []string) {
	t.Helper()
	r.cluster.Behind, r.cluster.Stale, r.cluster.Leaderless = 0, 0, false
	var err error
	for i := 0; i < len(words) && err == nil; i++ {
		switch word := words[i]; {
		case word == "leaderless":
			r.cluster.Leaderless = true
		case word == "behind" && i+1 < len(words):
			i++
			r.cluster.Behind, err = strconv.ParseUint(words[i], 10, 8)
		case word == "stale" && i+1 < len(words):
			i++
			r.cluster.Stale, err = time.ParseDuration(words[i])
		case word == "merged" && i+2 < len(words):
			r.loadOne(t, words[i+1], words[i+2])
			i += 2
		case word == "parted" && i+1 < len(words):
			i++
			r.loadOne(t, words[i], "")
		default:
			t.Fatalf("%q says nothing about a cluster", word)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// loadOne loads a person as an operator does, merged into another unless that is empty.
func (r *rig) loadOne(t *testing.T, number, into string) {
	t.Helper()
	json := put(number, "Smith").GetPutPerson().GetJson()
	if into != "" {
		json = mergedPerson(number, into)
	}
	resp, err := vertebrav1.NewLocatorClient(r.dial(t)).Write(t.Context(), &vertebrav1.WriteRequest{
		Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: json, Force: true}}})
	if err != nil {
		t.Fatal(resp, err)
	}
}

// exchange sends one request and returns the response as transcript lines.
func exchange(t *testing.T, base, text string) string {
	t.Helper()
	head, body, _ := strings.Cut(text, "\n\n")
	lines := strings.Split(strings.TrimSpace(head), "\n")
	method, target, _ := strings.Cut(lines[0], " ")
	if rest, ok := strings.CutPrefix(target, "R4"); ok {
		target = "/personal-demographics/FHIR/R4" + rest
	}
	r, err := http.NewRequest(method, base+target, strings.NewReader(strings.TrimSuffix(body, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		r.Header.Add(name, strings.TrimSpace(value))
	}
	r.Header["User-Agent"] = nil
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return show(resp, got)
}

func show(resp *http.Response, body []byte) string {
	var out strings.Builder
	fmt.Fprintf(&out, "< %d\n", resp.StatusCode)
	var names []string
	for name := range resp.Header {
		if name != "Date" && name != "Content-Length" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		fmt.Fprintf(&out, "< %s: %s\n", name, strings.Join(resp.Header[name], ", "))
	}
	for line := range bytes.Lines(bytes.TrimSpace(body)) {
		fmt.Fprintf(&out, "< %s\n", bytes.TrimSpace(line))
	}
	return out.String()
}

// difference shows the lines that are not equal.
func difference(want, got string) string {
	var out strings.Builder
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(w), len(g)) {
		var a, b string
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if a != b {
			fmt.Fprintf(&out, "line %d\n  want %s\n  got  %s\n", i+1, a, b)
		}
	}
	return out.String()
}
