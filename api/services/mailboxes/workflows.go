package mailboxes

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"

	"vertebra/api/framework/paging"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// workflowsSubject holds an empty record for each workflow that a mailbox receives. Rest is the workflow's hash, followed
// by the Rest of the mailbox's address.
const workflowsSubject = record.Subject(record.ControlPrefix + "mailbox-workflows")

// SearchPageSize is the number of mailboxes on a page of a workflow search.
const SearchPageSize = 1000

func workflowKey(workflow, address string) record.Key {
	sum := sha256.Sum256([]byte(workflow))
	return record.Key{Subject: workflowsSubject, Table: record.MailboxAddresses, Rest: hex.EncodeToString(sum[:8]) + address}
}

// indexWorkflows records the workflows that a mailbox has started or ceased to receive.
func indexWorkflows(tx *txn.Tx, was, m Mailbox) {
	keys := func(m Mailbox) (all []string) {
		for _, workflow := range m.Receives {
			all = append(all, workflowKey(workflow, addressKey(m.ODS, m.ID).Rest).Rest)
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	write := func(these, except []string, version uint64) {
		for _, rest := range these {
			if _, found := slices.BinarySearch(except, rest); !found {
				key := record.Key{Subject: workflowsSubject, Table: record.MailboxAddresses, Rest: rest}
				tx.BlindWrite(record.Write{Key: key, Version: version})
			}
		}
	}
	before, now := keys(was), keys(m)
	write(before, now, 0)
	write(now, before, 1)
}

// WorkflowIndex finds the mailboxes that receive a workflow, at a cost that follows the size of the result.
//
// Register stores an index, but it lacks the mailboxes of releases before 0.4. So a node reads the directory once
// and remembers what it lists. Either source may be out of date, and a search checks each candidate against the
// directory. A WorkflowIndex is safe for concurrent use.
type WorkflowIndex struct {
	// turn guards initial, which is never modified once it is set. It has the sorted addresses of each workflow.
	turn    *semaphore.Weighted
	initial map[string][]string
}

// NewWorkflowIndex returns an index that has not read the directory yet.
func NewWorkflowIndex() *WorkflowIndex { return &WorkflowIndex{turn: semaphore.NewWeighted(1)} }

// load returns the addresses of each workflow as of the first call.
func (x *WorkflowIndex) load(ctx context.Context, r record.Reader) (map[string][]string, error) {
	if err := x.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer x.turn.Release(1)
	if x.initial != nil {
		return x.initial, nil
	}
	listed := map[string][]string{}
	for rec, err := range r.Scan(AddressesSubject, record.MailboxAddresses) {
		if err != nil {
			return nil, err
		}
		a, err := addressTable.Value(rec)
		if err != nil {
			return nil, err
		}
		address := strings.Clone(rec.Key.Rest)
		for _, workflow := range a.Receives {
			listed[workflow] = append(listed[workflow], address)
		}
	}
	x.initial = listed
	return listed, nil
}

// Search returns a page of the mailboxes that receive a workflow, ordered by organisation and ID, and the position after
// which the next page starts, or "". r must be a view of AddressesSubject.
func (x *WorkflowIndex) Search(ctx context.Context, r record.Reader,
	workflow, after string) (found []Address, next string, err error) {
	initial, err := x.load(ctx, r)
	if err != nil {
		return nil, "", err
	}
	w := paging.NewWindow[string](after, SearchPageSize, math.MaxInt)
	for _, name := range [...]string{workflow, "*"} {
		listed := initial[name]
		for i, _ := slices.BinarySearch(listed, after); i < len(listed) && !w.EndsBefore(listed[i]); i++ {
			w.Add(listed[i], 0, listed[i])
		}
		prefix := workflowKey(name, "").Rest
		for rec, err := range r.ScanFrom(workflowsSubject, record.MailboxAddresses, prefix+after) {
			if err != nil {
				return nil, "", err
			}
			address, ok := strings.CutPrefix(strings.Clone(rec.Key.Rest), prefix)
			if !ok || w.EndsBefore(address) {
				break
			}
			w.Add(address, 0, address)
		}
	}
	for _, address := range w.Items() {
		a, _, err := addressTable.Get(r, addressTable.Key(AddressesSubject, address))
		if err != nil {
			return nil, "", err
		}
		if a.Accepts(workflow) {
			found = append(found, a)
		}
	}
	if w.More() {
		next = w.Last()
	}
	return found, next, nil
}
