package web

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

// maxVersions is how many versions a page lists.
const maxVersions = 100

// History is the versions of a person's record, for the template "history".
type History struct {
	Name string
	// If set, Status says that the number is merged or invalidated.
	Status string
	// Restricted is set if any version is restricted. Only the names of changed fields are then shown.
	Restricted bool
	Versions   []Version
	Total      int
}

// Version is one version of a record, with its changes from the previous one.
type Version struct {
	Number, When string
	Changes      []Difference
	// First is set for the oldest retained version.
	First bool
}

// Difference is a detail that a version has changed.
type Difference struct{ Label, Was, Now string }

// ReadHistory converts a history Bundle, newest version first. when formats a timestamp.
func ReadHistory(history Response, when func(instant string) string) (h History) {
	entries := history.Get("entry").Array()
	details, patients := make([][]Fact, len(entries)), make([]Patient, len(entries))
	for i, entry := range entries {
		written, _ := time.Parse(time.RFC3339, entry.Get("response.lastModified").Str) // the node formatted it
		person := Patient{Result: entry.Get("resource"), Now: written}
		patients[i] = person
		h.Restricted = h.Restricted || person.Restricted()
		if i == 0 {
			h.Name, h.Status = person.Name(), statusOf(entry)
		}
		security := person.Get("meta.security.0")
		details[i] = append([]Fact{
			{Label: "Name", Values: []string{person.Name()}}, {Label: "Born", Values: []string{person.Born()}},
			{Label: "Gender", Values: []string{person.Gender()}}, {Label: "Died", Values: []string{person.Died()}},
			{Label: "Confidentiality", Values: []string{cmp.Or(security.Get("display").Str, security.Get("code").Str)}},
			{Label: "Status", Values: []string{statusOf(entry)}},
		}, person.Facts()...)
	}
	h.Total = len(entries)
	if h.Restricted {
		h.Name = "a restricted record"
	}
	for i, entry := range entries[:min(len(entries), maxVersions)] {
		v := Version{Number: strings.Trim(entry.Get("response.etag").Str, `W/"`), When: when(entry.Get("response.lastModified").Str), First: i == len(entries)-1}
		if !v.First {
			v.Changes = changes([2]Patient{patients[i+1], patients[i]}, [2][]Fact{details[i+1], details[i]})
		}
		for k := 0; k < len(v.Changes) && h.Restricted; k++ {
			v.Changes[k].Was, v.Changes[k].Now = "", ""
		}
		h.Versions = append(h.Versions, v)
	}
	return h
}

// statusOf returns what a history's entry says about a merged or invalidated number, or "".
func statusOf(entry gjson.Result) string {
	return entry.Get("response.outcome.issue.0.diagnostics").Str
}

// changes returns every difference between a version and the next.
func changes(versions [2]Patient, facts [2][]Fact) (all []Difference) {
	for k, was := range facts[0] {
		if now := facts[1][k]; !slices.Equal(now.Values, was.Values) {
			all = append(all, Difference{now.Label, Join("; ", was.Values...), Join("; ", now.Values...)})
		}
	}
	for _, c := range Contrasts(versions, facts, strings.TrimSpace) {
		all = append(all, Difference{c.Label, Join("; ", c.Values[0]...), Join("; ", c.Values[1]...)})
	}
	return all
}
