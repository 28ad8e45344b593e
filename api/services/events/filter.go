package events

import (
	"errors"
	"fmt"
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

// ParseFilter parses a signal subscription's criteria. The text of its error tells the client what to correct, and does
// not quote the criteria, which may have an NHS number.
func ParseFilter(s string) (Filter, error) {
	if len(s) > maxCriteriaBytes {
		return Filter{}, fmt.Errorf("the criteria are longer than the limit of %d bytes", maxCriteriaBytes)
	}
	start := filterStart.FindStringSubmatch(s)
	if start == nil {
		return Filter{}, errors.New("the criteria must begin with eventType=TYPE, such as eventType=pds-change-of-gp-2")
	}
	f := Filter{Type: start[1] + start[2] + start[3]}
	if len(f.Type) > maxEventBytes {
		return Filter{}, fmt.Errorf("the event type is longer than the limit of %d bytes", maxEventBytes)
	}
	for rest := s[len(start[0]):]; rest != ""; {
		term := filterTerm.FindStringSubmatch(rest)
		if term == nil {
			return Filter{}, fmt.Errorf("condition %d of the criteria must have the form AND NAME='VALUE'", len(f.Terms)+1)
		}
		if len(f.Terms) == maxTerms {
			return Filter{}, fmt.Errorf("the criteria have more AND conditions than the limit of %d", maxTerms)
		}
		value := term[2] + term[3] + term[4]
		if term[1] != listAttribute {
			value = foldBoolean(value)
		}
		f.Terms = append(f.Terms, Term{term[1], value})
		rest = strings.TrimRight(rest[len(term[0]):], " ")
	}
	return f, nil
}
