package web

import (
	"strings"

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
	patients := make([]Patient, len(entries))
	for i, entry := range entries {
		patients[i] = Patient{Result: entry.Get("resource")}
		h.Restricted = h.Restricted || patients[i].Restricted()
		if i == 0 {
			h.Name, h.Status = patients[i].Name(), statusOf(entry)
		}
	}
	h.Total = len(entries)
	if h.Restricted {
		h.Name = "a restricted record"
	}
	for i, entry := range entries[:min(len(entries), maxVersions)] {
		v := Version{Number: strings.Trim(entry.Get("response.etag").Str, `W/"`), When: when(entry.Get("response.lastModified").Str), First: i == len(entries)-1}
		if !v.First {
			v.Changes = changes(patients[i+1], patients[i])
			if was, now := statusOf(entries[i+1]), statusOf(entry); was != now {
				v.Changes = append(v.Changes, Difference{"Status", was, now})
			}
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
func changes(was, now Patient) (all []Difference) {
	for _, c := range Contrasts([2]Patient{was, now}) {
		if c.Differs() {
			all = append(all, Difference{c.Label, Join(" and ", c.Only[0]...), Join(" and ", c.Only[1]...)})
		}
	}
	return all
}
