package events

import (
	"regexp"
	"strings"
)

// Filter is the criteria of a subscription to signals: a type, and values that the
// event must have: eventType='pds-change-of-gp-2' AND gpcode='A83008'.
type Filter struct {
	Type  string
	Terms []Term
}

// Term is one further condition.
type Term struct{ Attribute, Value string }

// The parts of a criteria (contract 3.2): the value of the type is quoted or bare.
var (
	filterStart = regexp.MustCompile(`^eventType=(?:'([^']+)'|"([^"]+)"|([^'"\s]+))`)
	filterTerm  = regexp.MustCompile(`^ AND ([A-Za-z][\w.-]*)=(?:'([^']*)'|"([^"]*)"|([^'"\s]+))`)
)

// maxTerms bounds the conditions of a filter.
const maxTerms = 10

// ParseFilter reads a criteria; false when it is none.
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
		f.Terms = append(f.Terms, Term{term[1], term[2] + term[3] + term[4]})
		rest = strings.TrimRight(rest[len(term[0]):], " ")
	}
	return f, true
}
