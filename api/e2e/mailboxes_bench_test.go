package e2e

import (
	"fmt"
	"testing"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// BenchmarkInbox lists a mailbox of 100,000 messages on an on-disk node. The cost should follow the page size or, with
// a selective filter, the number of messages scanned.
func BenchmarkInbox(b *testing.B) {
	const messages, at = 100_000, 1000
	node, err := cluster.Start(b.Context(), cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: b.TempDir(), Shards: 1, Timers: api.NewNode().Configure(cluster.Config{}).Timers})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	if err := node.Ready(b.Context()); err != nil {
		b.Fatal(err)
	}
	over := adapter.Node{Node: node}
	deliver := func(first, count int, workflow string) {
		drafts := make([]mailboxes.Draft, count)
		for i := range drafts {
			m := mailboxes.Message{ID: mailboxes.MessageID("B", fmt.Sprint(first+i)), From: "A", To: "B", Workflow: workflow}
			drafts[i] = mailboxes.Draft{Message: m, Body: []byte("an event")}
		}
		if _, err := over.Update(b.Context(), mailboxes.Subject("B"), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.Deliver(tx, over.Now(), drafts...)
		})); err != nil {
			b.Fatal(err)
		}
	}
	for first := 0; first < messages; first += at {
		deliver(first, at, "WF")
	}
	list := func(b *testing.B, from, filter string, want int) (next string) {
		l, err := mailboxes.ParseListing("", from, filter)
		if err != nil {
			b.Fatal(err)
		}
		view, err := over.View(b.Context(), mailboxes.Subject("B"), base.Freshness{})
		if err != nil {
			b.Fatal(err)
		}
		defer view.Close()
		page, err := mailboxes.List(view, "B", l)
		if err != nil || len(page.IDs) != want {
			b.Fatal(len(page.IDs), err)
		}
		return page.Next
	}
	middle := ""
	for range messages / 1000 {
		middle = list(b, middle, "", 500)
	}
	b.Run("first page", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			list(b, "", "", 500)
		}
	})
	b.Run("page in the middle", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			list(b, middle, "", 500)
		}
	})
	b.Run("filter that finds nothing", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			list(b, "", "NONE", 0)
		}
	})
	b.Run("deliver", func(b *testing.B) {
		b.ReportAllocs()
		for i := messages; b.Loop(); i++ {
			deliver(i, 1, "WF")
		}
	})
	b.Run("acknowledge", func(b *testing.B) {
		b.ReportAllocs()
		for i := 0; b.Loop() && i < messages; i++ {
			id := mailboxes.MessageID("B", fmt.Sprint(i))
			if _, err := over.Update(b.Context(), mailboxes.Subject("B"), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
				return mailboxes.Acknowledge(tx, "B", id, over.Now())
			})); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// benchInbox is a mailbox B on a node on disk.
type benchInbox struct {
	*testing.B
	over adapter.Node
}

// openInbox creates an inbox with the given number of messages.
func openInbox(b *testing.B, messages int) benchInbox {
	node, err := cluster.Start(b.Context(), cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: b.TempDir(), Shards: 1, Timers: api.NewNode().Configure(cluster.Config{}).Timers})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { node.Close() })
	if err := node.Ready(b.Context()); err != nil {
		b.Fatal(err)
	}
	box := benchInbox{b, adapter.Node{Node: node}}
	box.each(0, messages, func(v record.Reader, i int) (record.Mutation, error) {
		m := mailboxes.Message{ID: box.id(i), From: "A", To: "B", Workflow: "WF"}
		return txn.Run(v, mailboxes.Subject("B"), func(tx *txn.Tx) error {
			return mailboxes.Deliver(tx, box.over.Now(), mailboxes.Draft{Message: m, Body: []byte("an event")})
		})
	})
	return box
}

func (b benchInbox) id(i int) string { return mailboxes.MessageID("B", fmt.Sprint(i)) }

// each applies rule to a range of messages, in batches.
func (b benchInbox) each(from, to int, rule func(v record.Reader, i int) (record.Mutation, error)) {
	const at = 100
	for first := from; first < to; first += at {
		if _, err := b.over.Update(b.Context(), mailboxes.Subject("B"), record.RequestID{}, func(v record.Reader) (all record.Mutation, err error) {
			for i := first; i < min(first+at, to); i++ {
				one, err := rule(v, i)
				if err != nil {
					return all, err
				}
				all.Reads, all.Writes, all.Appends = append(all.Reads, one.Reads...), append(all.Writes, one.Writes...), append(all.Appends, one.Appends...)
			}
			return all, nil
		}); err != nil {
			b.Fatal(err)
		}
	}
}

func (b benchInbox) acknowledge(from, to int) {
	b.each(from, to, func(v record.Reader, i int) (record.Mutation, error) {
		return txn.Run(v, mailboxes.Subject("B"), func(tx *txn.Tx) error {
			return mailboxes.Acknowledge(tx, "B", b.id(i), b.over.Now())
		})
	})
}

// list returns a page of ten messages and the number of pending messages.
func (b benchInbox) list(tallies *mailboxes.CountCache) (page mailboxes.Page, count int) {
	ten, err := mailboxes.ParseListing("10", "", "")
	if err != nil {
		b.Fatal(err)
	}
	view, err := b.over.View(b.Context(), mailboxes.Subject("B"), base.Freshness{})
	if err != nil {
		b.Fatal(err)
	}
	defer view.Close()
	if page, err = mailboxes.List(view, "B", ten); err != nil {
		b.Fatal(err)
	}
	if count, err = tallies.Count(view, "B"); err != nil {
		b.Fatal(err)
	}
	return page, count
}

// BenchmarkInboxCount lists ten messages and counts the pending ones. The cost should not depend on the count.
func BenchmarkInboxCount(b *testing.B) {
	for _, messages := range []int{100, 3000, 40_000} {
		for _, fetched := range []int{0, messages / 2} {
			b.Run(fmt.Sprintf("%d of %d fetched", fetched, messages), func(b *testing.B) {
				var tallies mailboxes.CountCache
				box := openInbox(b, messages)
				box.list(&tallies)
				box.acknowledge(0, fetched)
				want := min(messages-fetched, mailboxes.MaxEstimate)
				for b.Loop() {
					if page, count := box.list(&tallies); len(page.IDs) != 10 || count != want {
						b.Fatalf("%d of %d", len(page.IDs), count)
					}
				}
			})
		}
	}
}

// BenchmarkEmptyInbox lists a mailbox that has just been emptied. The cost should not depend on its previous size.
func BenchmarkEmptyInbox(b *testing.B) {
	for _, messages := range []int{200, 2_000, 40_000} {
		b.Run(fmt.Sprint(messages), func(b *testing.B) {
			var tallies mailboxes.CountCache
			box := openInbox(b, messages)
			box.acknowledge(0, messages)
			for b.Loop() {
				if page, count := box.list(&tallies); len(page.IDs) != 0 || count != 0 {
					b.Fatalf("%d of %d", len(page.IDs), count)
				}
			}
		})
	}
}
