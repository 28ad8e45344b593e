package events

import (
	"regexp"
	"strings"
)

// Filter selects the events of a signal subscription, as in eventType='pds-change-of-gp-2' AND gpcode='A83008'.
type Filter struct {
	Type  string
	Terms []Term
}

// Term requires an attribute to have a value.
type Term struct{ Attribute, Value string }

// selectivity ranks a term by how few events are likely to meet it.
func (t Term) selectivity() int {
	switch strings.TrimPrefix(t.Attribute, "filtering.") {
	case "id", "subject", "nhsnumber":
		return 3
	case "source", "action", "immunisationtype", "subjectage", "sourceapplication":
		return 1
	}
	if t.Attribute == "type" || t.Value == "true" || t.Value == "false" {
		return 0
	}
	return 2
}

// The syntax of a filter. Quotes are optional.
var (
	filterStart = regexp.MustCompile(`^eventType=(?:'([^']+)'|"([^"]+)"|([^'"\s]+))`)
	filterTerm  = regexp.MustCompile(`^ AND ([A-Za-z][\w.-]*)=(?:'([^']*)'|"([^"]*)"|([^'"\s]+))`)
)

// maxTerms bounds the conditions of a filter.
const maxTerms = 10

// ParseFilter parses a signal subscription's criteria, and reports whether they are valid.
func ParseFilter(s string) (f Filter, ok bool) {
	start := filterStart.FindStringSubmatch(s)
	if start == nil || len(s) > maxCriteriaBytes {
		return Filter{}, false
	}
	if f.Type = start[1] + start[2] + start[3]; len(f.Type) > maxEventBytes {
		return Filter{}, false
	}
	for rest := s[len(start[0]):]; rest != ""; {
		term := filterTerm.FindStringSubmatch(rest)
		if term == nil || len(f.Terms) == maxTerms {
			return Filter{}, false
		}
		f.Terms = append(f.Terms, Term{term[1], foldBoolean(term[2] + term[3] + term[4])})
		rest = strings.TrimRight(rest[len(term[0]):], " ")
	}
	return f, true
}
