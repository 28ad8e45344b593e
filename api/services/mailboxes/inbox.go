package mailboxes

import (
	"encoding/hex"
	"strings"
	"time"

	"vertebra/api/fhir/params"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The limits of a list (contract 4.3).
const (
	leastResults    = 10
	mostResults     = 5000
	standardResults = 500
	// mostLooked bounds how many messages a filter looks at for one answer. Whoever wants
	// more goes on where the answer ends.
	mostLooked = 100_000
)

// Listing asks for a page of an inbox.
type Listing struct {
	// Most is how many messages a page has at most.
	Most int
	// filter is as it was asked for.
	filter filter
	// from is the place where the page begins. behind is the id of the message in front of it, when
	// the client names that instead.
	from, behind string
}

// ParseListing reads the parameters of a list; each may be empty.
func ParseListing(maxResults, continueFrom, workflowFilter string) (Listing, error) {
	f := filter{all: workflowFilter == ""}
	f.text, f.not = strings.CutPrefix(workflowFilter, "!")
	f.text, f.ahead = strings.CutPrefix(f.text, "*")
	f.text, f.behind = strings.CutSuffix(f.text, "*")
	limit, ok := params.Limit(maxResults, standardResults, mostResults)
	if !ok || limit < leastResults {
		return Listing{}, BadParameter("max_results")
	}
	l := Listing{Most: limit, filter: f}
	if _, isID := recipientOf(continueFrom); isID {
		l.behind = continueFrom
		return l, nil
	}
	from, err := hex.DecodeString(continueFrom)
	if err != nil || len(from) > record.MaxRestBytes {
		return Listing{}, BadParameter("continue_from")
	}
	l.from = string(from)
	return l, nil
}

// Page is a page of an inbox.
type Page struct {
	// IDs are messages in the order of their arrival.
	IDs []string
	// Next is where the next page begins; empty when this is the last.
	Next string
	// Whole: nothing waits but what is on this page.
	Whole bool
}

// List returns a page of a mailbox's inbox. Its view is of the mailbox's subject.
func List(v record.Reader, mailbox string, l Listing) (Page, error) {
	page, looked := Page{IDs: []string{}}, 0
	from, err := l.begin(v, mailbox)
	if err != nil {
		return Page{}, err
	}
	for place, err := range v.ScanFrom(Subject(mailbox), record.Inboxes, from) {
		if err != nil {
			return Page{}, err
		}
		if len(page.IDs) == l.Most || looked == mostLooked {
			page.Next = token(place.Key.Rest)
			break
		}
		looked++
		id, workflow, _ := strings.Cut(string(place.Body), "\n")
		if l.filter.fits(workflow) {
			page.IDs = append(page.IDs, id)
		}
	}
	page.Whole = from == "" && page.Next == "" && looked == len(page.IDs)
	return page, nil
}

// begin is the place where the page begins. What is not known of a message that has left is where
// it was when it expired, or when a node of an older build took the acknowledgement: then the
// oldest message begins the page, and none is missed.
func (l Listing) begin(v record.Reader, mailbox string) (string, error) {
	if l.behind == "" {
		return l.from, nil
	}
	if of, _ := recipientOf(l.behind); of != mailbox {
		return "", nil // the view may not have the other mailbox
	}
	h, found, err := find(v, l.behind)
	if err != nil || !found {
		return "", err
	}
	at := ""
	if h.State == Accepted {
		place, waits, err := h.listing(v)
		if err != nil || !waits {
			return "", err
		}
		at = place.Key.Rest
	} else if left, err := hex.DecodeString(h.InboxPlace); err == nil {
		at = string(left)
	}
	if at == "" {
		return "", nil
	}
	return at + "\x00", nil
}

// The most messages that are counted: for a client that asks, and beside each page (Tallies).
const (
	MostCounted       = mostLooked
	MostCountedBeside = mostResults
)

// Count returns how many messages wait in a mailbox, up to most; all says that there are no more.
func Count(v record.Reader, mailbox string, most int) (n int, all bool, err error) {
	for _, err := range v.Scan(Subject(mailbox), record.Inboxes) {
		if err != nil || n == most {
			return n, false, err
		}
		n++
	}
	return n, true, nil
}

// Ahead counts the messages in an inbox that m has to wait for: earlier ones of its sender, and the one with the id running. It looks
// at the first mostAhead; a message behind them waits for all of those.
func Ahead(v record.Reader, m Message, running string) (n int, err error) {
	const mostAhead = 512
	if h, found, err := find(v, m.ID); err != nil {
		return 0, err
	} else if !found || h.State != Accepted {
		return 0, Gone(m.ID)
	}
	if h, found, err := find(v, running); err != nil {
		return 0, err
	} else if found && h.State == Accepted {
		n++
	}
	looked := 0
	for place, err := range v.Scan(Subject(m.To), record.Inboxes) {
		id, _, _ := strings.Cut(string(place.Body), "\n")
		if err != nil || id == m.ID {
			return n, err
		}
		if looked++; looked > mostAhead {
			return mostAhead, nil
		}
		h, _, err := find(v, id)
		if err != nil {
			return 0, err
		}
		if h.From == m.From && id != running {
			n++
		}
	}
	return n, nil
}

// filter is a condition on a workflow: X, X*, *X or *X*, or the opposite behind a "!".
type filter struct {
	all, not      bool
	ahead, behind bool // anything may stand ahead of the text, behind it
	text          string
}

func (f filter) fits(workflow string) bool {
	if f.all {
		return true
	}
	var is bool
	switch {
	case f.ahead && f.behind:
		is = strings.Contains(workflow, f.text)
	case f.ahead:
		is = strings.HasSuffix(workflow, f.text)
	case f.behind:
		is = strings.HasPrefix(workflow, f.text)
	default:
		is = workflow == f.text
	}
	return is != f.not
}

// Acknowledge takes a message out of its inbox: the recipient has it. Doing so again
// changes nothing. It is decided under the mailbox's subject. places says that all nodes know
// cluster.VersionMessagePlaces.
func Acknowledge(tx *txn.Tx, mailbox, id string, now time.Time, places bool) error {
	h, found, err := find(tx, id)
	switch {
	case err != nil:
		return err
	case !found:
		return NoSuchMessage(id)
	case h.mailbox() != mailbox:
		return notYours(id)
	case h.State == Acknowledged:
		return nil
	case h.State != Accepted:
		return Gone(id)
	}
	return h.leave(tx, Acknowledged, now, places)
}
