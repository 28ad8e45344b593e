package e2e

import (
	"context"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// listServer serves requests on a node, and counts the documents that its searches examine there.
type listServer struct {
	*spine
	// withoutTallies makes every tally too long, so that the services examine each document instead.
	withoutTallies bool
	checked        atomic.Int64
}

func newListServer(t *testing.T, n *cluster.Node, withoutTallies bool) *listServer {
	s := &listServer{withoutTallies: withoutTallies}
	s.spine = spineOn(t, n)
	s.serve(s)
	return s
}

func (s *listServer) Search(ctx context.Context, q *index.Query, f base.Freshness) (backend.SearchResult, error) {
	if s.withoutTallies && q.Tally != nil {
		var result backend.SearchResult
		result.TooMany = true
		return result, nil
	}
	counted := *q
	counted.Check = func(d index.Document) (index.Match, bool) {
		s.checked.Add(1)
		return q.Check(d)
	}
	return s.spine.Search(ctx, &counted, f)
}

// longList is the first page of a list, with the path of its items and total.
type longList struct{ as, first, content string }

// read returns the content of all pages.
func (s *listServer) read(l longList) (pages []string) {
	for at := l.first; at != ""; {
		page := s.expect(s.ask(l.as, "GET", at, ""), 200)
		pages = append(pages, page.Get(l.content).Raw)
		at = page.Get(`link.#(relation=="next").url`).Str
		if cursor := page.Get("next").Str; cursor != "" {
			at = l.first + "&after=" + url.QueryEscape(cursor)
		}
	}
	return pages
}

// The tallies of the lists that grow with a practice agree with full searches through all kinds of change.
// Repeating the first page of an unchanged list examines few documents.
func TestLongListsAreTallied(t *testing.T) {
	testenv.RequireLong(t)
	clustertest.Simulate(t, func(t *testing.T) {
		const size = 720 // enough for a cached part in each shard, and for two stretches of Tasks
		c := newHistoryCluster(t, 4)
		n := c.nodes[slices.IndexFunc(c.nodes, func(n *cluster.Node) bool { // the templates must be local
			has := func(subject string) bool { return n.Table().ShardOf(record.Subject(subject)).Local() != nil }
			_, away := n.Table().Searchers()
			return len(away) > 0 && has(citizenNumber(0)) && has("death/700000000")
		})]
		s, old := newListServer(t, n, false), newListServer(t, n, true)
		s.fillPractice(size)
		s.fillWorkList(size, size-150)
		s.fillDeathList(size)
		const tasks, issues = gpTasks + ofOwner + "B86016", qualityPath + "/issues?practice=A83008"
		lists := []longList{
			{newGP, tasks, "[total,entry.#.resource.id]"},
			{newGP, tasks + "&status=requested", "[total,entry.#.resource.id]"},
			{oldGP, issues + "&code=placeholder-name&limit=2", "people"},
			{oldGP, issues + "&limit=300", "people"},
			{oldGP, qualityPath + "/summary?practice=A83008", "[people,issues,complete,partial]"},
			{backOffice, deathsPath + "?reason=partial-date", "[total,registrations.#.registration]"},
		}
		deaths := longList{backOffice, deathsPath + "?limit=2", "[total,registrations.#.registration]"}
		compare := func(when string) {
			for _, l := range lists {
				if got, want := s.read(l), old.read(l); !slices.Equal(got, want) {
					t.Errorf("%s, %s:\n got %.300q\nwant %.300q", when, l.first, got, want)
				}
			}
			got, want := s.ask(backOffice, "GET", deaths.first, ""), old.ask(backOffice, "GET", deaths.first, "")
			if got, want := s.expect(got, 200).Get(deaths.content), s.expect(want, 200).Get(deaths.content); got.Raw != want.Raw {
				t.Errorf("%s, deaths: got %s, want %s", when, got, want)
			}
		}
		compare("at first")
		for _, l := range []longList{lists[0], lists[2], lists[4], lists[5], deaths} {
			s.checked.Store(0)
			s.expect(s.ask(l.as, "GET", l.first, ""), 200)
			if s.checked.Load() > 20 {
				t.Errorf("%s examined %d documents again", l.first, s.checked.Load())
			}
		}

		citizen := func(i int, family string) details {
			return details{citizenNumber(i), family, "Sheila", "female", "1950-03-02", "LS6 3HN"}
		}
		for i := 1; i <= 8; i++ {
			s.load(citizen(i, "Bancroft").line("R", mobileOnly, ""), citizen(10+i, "Unknown").line("U", reachable, ""))
			s.load(string(mergedPerson(citizenNumber(20+i), citizenNumber(i+4)))) // some survivors are restricted
			s.expect(s.register(i, "", "2024-05", details{"", "Nemo", "Ann", "female", "1931-05-06", "HX1 2AB"}), 201)
		}
		s.load(citizen(30, "Bancroft").line("U", "", `"invalidated":true`))
		s.copyTask(31, 32)
		s.copyTask(33, 34)
		s.load(string(mergedPerson(citizenNumber(33), citizenNumber(34))))
		compare("after restrictions and merges")

		for i := 1; i <= 4; i++ {
			s.load(citizen(i, "Bancroft").line("U", mobileOnly, ""), citizen(20+i, "Bancroft").line("U", mobileOnly, ""))
		}
		open := s.expect(s.ask(newGP, "GET", lists[1].first, ""), 200).Get("entry.0.resource")
		s.addTaskAlias(open.Get("id").Str, open.Get("for.identifier.value").Str)
		s.expect(registryRig{s.spine}.put(newGP, gpTasks+"/"+open.Get("id").Str, taskStatus("rejected"), 1), 200)
		compare("after unmerges and a rejection")
		clustertest.Split(t, n, 1)
		compare("after a split")
	})
}

// copyTask stores the next version of one citizen's Task under another, as earlier releases did during a merge.
func (s *listServer) copyTask(from, to int) {
	page := s.ask(asCitizen(from), "GET", gpTasks+ofPatient+citizenNumber(from), "").Body.String()
	first := s.template(citizenNumber(0), record.RegistrationTasks)[1]
	id := gjson.Get(page, "entry.0.resource.id").Str
	if id == "" {
		s.t.Fatalf("no Task: %s", page)
	}
	s.addTaskAlias(id, citizenNumber(from))
	first.Version++
	s.storeCopies([]record.Write{first}, 1, func(int) []string {
		return []string{citizenNumber(0), citizenNumber(to), first.Key.Rest, id}
	})
}

// addTaskAlias stores the alias that fillWorkList leaves out.
func (s *listServer) addTaskAlias(id, number string) {
	s.change(number, txn.Rule(record.Subject(number), func(tx *txn.Tx) error {
		return alias.Add(tx, alias.Name{Kind: "Task", ID: id}, record.Subject(number))
	}))
}
