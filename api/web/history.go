package web

import (
	"slices"
	"strings"
	"time"
)

// maxVersions is how many versions a page lists.
const maxVersions = 100

// History is the versions of a person's record, for the template "history".
type History struct {
	Name string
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
	details := make([][]Fact, len(entries))
	for i, entry := range entries {
		written, _ := time.Parse(time.RFC3339, entry.Get("response.lastModified").Str) // the node formatted it
		person := Patient{Result: entry.Get("resource"), Now: written}
		h.Restricted = h.Restricted || person.Restricted()
		if i == 0 {
			h.Name = person.Name()
		}
		details[i] = append([]Fact{
			{Label: "Name", Values: []string{person.Name()}}, {Label: "Born", Values: []string{person.Born()}},
			{Label: "Gender", Values: []string{person.Gender()}}, {Label: "Died", Values: []string{person.Died()}},
			{Label: "Confidentiality", Values: []string{person.Get("meta.security.0.display").Str}},
		}, person.Facts()...)
	}
	h.Total = len(entries)
	if h.Restricted {
		h.Name = "a restricted record"
	}
	for i, entry := range entries[:min(len(entries), maxVersions)] {
		v := Version{Number: strings.Trim(entry.Get("response.etag").Str, `W/"`), When: when(entry.Get("response.lastModified").Str), First: i == len(entries)-1}
		for k := 0; k < len(details[i]) && !v.First; k++ {
			if now, was := details[i][k], details[i+1][k]; !slices.Equal(now.Values, was.Values) {
				d := Difference{Label: now.Label}
				if !h.Restricted {
					d.Was, d.Now = Join("; ", was.Values...), Join("; ", now.Values...)
				}
				v.Changes = append(v.Changes, d)
			}
		}
		h.Versions = append(h.Versions, v)
	}
	return h
}
