package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/txn"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// inventory returns the pointers on all pages, starting with a query. next returns the node to ask for each page.
func inventory(query string, next func() *spine) (all []gjson.Result) {
	for rest := "/$inventory" + query; ; {
		s := next()
		page := s.expect(s.produce("GET", rest, ""), 200, "total", "")
		all = append(all, page.Get("entry.#.resource").Array()...)
		_, link, more := strings.Cut(nextLink(page.Raw), producer)
		if !more {
			return all
		}
		rest = link
	}
}

func (s *spine) expectInventory(query, want string) []gjson.Result {
	s.t.Helper()
	all := inventory(query, func() *spine { return s })
	var names []string
	for _, p := range all {
		names = append(names, strings.TrimPrefix(p.Get("id").Str, "A83008-"))
	}
	slices.Sort(names)
	if got := strings.Join(names, " "); got != want {
		s.t.Errorf("the inventory%s has %q, want %q", query, got, want)
	}
	return all
}

func TestInventoryHasWhatTheProducerCanRead(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newPointerSpine(t)
		patients := map[string]details{}
		for i, name := range []string{"adopted", "invalid", "merged", "ordinary", "restricted", "survivor", "unknown"} {
			patients[name] = winifred.but(func(d *details) { d.number = nth(100 + i) })
			if name != "unknown" {
				s.load(patients[name].plain())
			}
			s.expect(s.produce("PUT", "", planOf(patients[name].number, name)), 201)
		}
		number := func(name string) string { return patients[name].number }
		s.expect(s.produce("PUT", "", strings.ReplaceAll(planOf(number("ordinary"), "folder"), "736253002", "16521000000101")), 201)
		s.expect(s.office("merge", mergeArgs(number("merged"), number("survivor"))), 200)
		for _, name := range []string{"restricted", "survivor"} {
			s.expect(s.office("restrict", numberArg("patient", number(name)), codeArg("confidentiality", "V")), 200)
		}
		s.expect(s.office("invalidate", numberArg("patient", number("invalid"))), 200)
		adopted := s.expect(s.office("new-identity", adoptionArgs(number("adopted"))), 200).Get(newPath).Str

		const all = "folder invalid merged ordinary restricted survivor unknown"
		s.takeAuditEntries()
		listed := s.expectInventory("", all)
		if audited := s.takeAuditEntries(); len(audited) != 1 || len(audited[0].Subjects) != 6 {
			t.Errorf("the audit entries are %v", audited)
		}
		for _, p := range listed {
			if read := s.produce("GET", "/"+p.Get("id").Str, "").Body.String(); read != p.Raw {
				t.Errorf("listed %s\nread %s", p.Raw, read)
			}
		}
		s.expectInventory("?_count=1", all)
		s.expectInventory("?_count=99999999999999999999&_format=json", all)
		s.expectInventory("?_count=1&type="+lloydGeorge, "folder")

		// What the producer publishes for the new identity is its own.
		s.expect(s.produce("PUT", "", planOf(adopted, "later")), 201)
		s.expectInventory("?type="+crisisPlan, "invalid later merged ordinary restricted survivor unknown")

		cursor := gjson.Get(s.produce("GET", "/$inventory?_count=1", "").Body.String(), "link.0.url").Str
		for _, query := range []string{
			"_count=0", "_count=x", "date=2020", "type=" + crisisPlan + "&type=" + lloydGeorge, "next-page-token=x",
			cursor[strings.Index(cursor, "?")+1:] + "&type=" + crisisPlan,
		} {
			s.expect(s.produce("GET", "/$inventory?"+query, ""), 400, "issue.0.details.coding.0.code", "INVALID_PARAMETER")
		}
		s.grantPointers("user:clinician", lloydGeorge)
		s.pass(2 * time.Second)
		s.expectInventory("", "folder")
	})
}

// The pointers of earlier releases lack their posting, and an inventory must not pass for complete meanwhile.
func TestInventoryWaitsForItsBackfill(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newPointerSpine(t)
		s.expect(s.produce("PUT", "", planOf(winifred.number, "old")), 201)
		var stored record.Record
		s.change(winifred.number, txn.Rule(record.Subject(winifred.number), func(tx *txn.Tx) (err error) {
			stored, _, err = tx.Get(record.Key{Subject: tx.Subject(), Table: record.Pointers, Rest: "A83008-old"})
			tx.Put(record.Write{Key: stored.Key, Attributes: slices.Clone(stored.Attributes), Body: slices.Clone(stored.Body)})
			return err
		}))
		s.backfilling.Store(true)
		resp := s.produce("GET", "/$inventory", "")
		s.expect(resp, 503, "issue.0.details.coding.0.code", "POINTERS_ARE_BEING_INDEXED")
		if resp.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		s.backfilling.Store(false)
		s.expectInventory("", "")
		backfill, _ := backfills("pointer-inventory")[0].TxnFor(record.Record{Key: stored.Key})
		s.change(string(backfill.Subject), backfill.Rule)
		s.expectInventory("", "old")
	})
}

// The pages come from four nodes in turn, so that some lack a replica, while shards split and merge and pointers change.
func TestInventoryHasEachLastingPointerOnce(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		spines := newSpines(t, 4)
		first := spines[0]
		first.grantPointers("user:clinician", crisisPlan)
		first.pass(2 * time.Second)
		const lasting = 150
		for i := range lasting { // one patient has more than a page
			first.expect(first.produce("PUT", "", planOf(nth(100+max(i, 15)), fmt.Sprint("lasting", i))), 201)
		}
		var split placement.Split
		pages := 0
		listed := inventory("?_count=10", func() *spine {
			pages++
			switch pages {
			case 3:
				split = clustertest.BeginSplit(t, first.Node.Node, shardAt(first, 0))
			case 6:
				clustertest.AwaitSplit(t, first.Node.Node, split)
			case 10:
				clustertest.Merge(t, first.Node.Node, shardAt(first, 0), shardAt(first, record.Slots/2-1))
			}
			first.expect(first.produce("PUT", "", planOf(nth(100+pages), fmt.Sprint("brief", pages))), 201)
			if pages > 1 {
				first.expect(first.produce("DELETE", fmt.Sprint("/A83008-brief", pages-1), ""), 200)
			}
			return spines[pages%len(spines)]
		})
		seen := map[string]int{}
		for _, p := range listed {
			seen[p.Get("id").Str]++
		}
		for i := range lasting {
			if n := seen[fmt.Sprint("A83008-lasting", i)]; n != 1 {
				t.Errorf("pointer %d appears %d times", i, n)
			}
		}
		if pages < 15 || pages > 25 {
			t.Errorf("%d pages", pages)
		}
	})
}

// shardAt returns the shard that has a slot.
func shardAt(s *spine, slot record.Slot) placement.ShardID {
	for i := 0; ; i++ {
		if subject := record.Subject(fmt.Sprint(i)); subject.Slot() == slot {
			return placement.ShardID(s.Shard(subject))
		}
	}
}
