package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// townProfile returns the test profile with an added composite index on the town.
func townProfile() *index.Profile {
	profile := SearchProfile()
	profile.Composites = append(profile.Composites,
		index.Composite{Number: 2, Parts: []index.Part{{Field: FieldTown}}, Covers: true, Since: versions.Newest})
	return profile
}

func townToo(c *cluster.Config) {
	c.Profiles = map[record.Table]*index.Profile{record.Demographics: townProfile()}
}

// inLeeds counts the patients that a search for Leeds finds with townProfile.
func inLeeds(t testing.TB, n *cluster.Node) int { return countInLeeds(t, n, townProfile()) }

func countInLeeds(t testing.TB, n *cluster.Node, profile *index.Profile) int {
	t.Helper()
	q, err := ParseQuery(fmt.Appendf(nil, "%d %d leeds", 1000, FieldTown))
	if err != nil {
		t.Fatal(err)
	}
	q.Profile = profile
	found, err := n.Search(t.Context(), q, base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	return len(found.Matches)
}

// awaitReindexed waits until a node knows that all its shards are reindexed.
func awaitReindexed(t testing.TB, n *cluster.Node) {
	t.Helper()
	Until(t, "all shards are reindexed", func() bool {
		return !slices.ContainsFunc(n.Table().Shards()[1:], func(s *shard.Shard) bool { return !jobs.Of(s.Local()).HasAllTerms(t.Context()) })
	})
}

// Records written before a composite index existed get its postings without a new version, and are searchable
// throughout.
func TestAnAddedCompositeGetsItsPostings(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 150
		config := NodeConfig(t.TempDir())
		config.MaxVersion = versions.Oldest
		n := StartNode(t, config)
		before, lacking := map[record.Subject]record.Record{}, map[record.Subject]bool{}
		move := func(from, to int, profile *index.Profile) {
			for i := from; i < to; i++ {
				subject := record.Subject(fmt.Sprint("s", i))
				Update(t, n, subject, record.RequestID{}, PutBy(profile, subject, fmt.Sprint("name", i), "york"))
				if i%3 == 0 {
					Update(t, n, subject, record.RequestID{}, PutBy(profile, subject, fmt.Sprint("name", i), "leeds"))
				}
				before[subject] = recordOf(t, n, subject)
				lacking[subject] = len(profile.Composites) == 1
			}
		}
		move(0, people/2, SearchProfile())
		CloseNode(t, n)

		townToo(&config)
		n = StartNode(t, config)
		move(people/2, people, townProfile())
		if found := inLeeds(t, n); found != people/3 {
			t.Errorf("%d are found in Leeds before they have the postings, want %d", found, people/3)
		}
		CloseNode(t, n)

		config.MaxVersion = versions.Newest
		n = StartNode(t, config)
		awaitReindexed(t, n)
		found := 0
		for _, s := range n.Table().Shards()[1:] {
			view, _, err := s.Local().StateView(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for p, err := range view.Postings(2, []byte("leeds"), []byte("leeds\x00")) {
				if err != nil || len(p.Document) == 0 {
					t.Errorf("%v: covers %d bytes, %v", p.Key.Subject, len(p.Document), err)
				}
				found++
			}
			view.Close()
		}
		if found != people/3 {
			t.Errorf("%d postings for leeds, want %d", found, people/3)
		}
		if found := inLeeds(t, n); found != people/3 {
			t.Errorf("%d are found in Leeds, want %d", found, people/3)
		}
		for subject, was := range before {
			is := recordOf(t, n, subject)
			if is.Index == was.Index && lacking[subject] {
				t.Fatalf("%v was not written again", subject)
			}
			if is.Version != was.Version || is.Time != was.Time || string(is.Body) != string(was.Body) {
				t.Errorf("%v is version %d of %d, %q; it was %d of %d, %q", subject, is.Version, is.Time, is.Body, was.Version, was.Time, was.Body)
			}
			versionsFall(t, n, subject)
		}
		CloseNode(t, n)
		if _, err := storage.CheckStore(config.Dir, storage.CheckOptions{OnFinding: func(f storage.Finding) { t.Error(f) }}); err != nil {
			t.Error(err)
		}
	})
}

// A wiped shard still counts as reindexed after a restart, although its leader would not record that again.
func TestAnEmptiedShardIsReindexed(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		townToo(&config)
		n := StartNode(t, config)
		defer CloseNode(t, n)
		awaitReindexed(t, n)
		if err := n.Wipe(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, s := range n.Table().Shards()[1:] {
			v, err := requests.LocalView(t.Context(), s.Local())
			if err != nil {
				t.Fatal(err)
			}
			note, _, err := v.Get(jobs.Of(s.Local()).CompositesKey())
			v.Close()
			if err != nil || !jobs.HasAll(note.Body, cluster.JobsConfig(n.Config()).Added()) {
				t.Errorf("shard %d says that it has %v, %v", s.ID, note.Body, err)
			}
		}
	})
}

// A record that would be too large with its new postings blocks reindexing only in its own shard, and only until it
// shrinks.
func TestReindexingGoesOnBesideARecordThatIsTooLarge(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.MaxVersion = versions.Oldest
		n := StartNode(t, config)
		const large = record.Subject("huge")
		if n.Table().ShardOf(large).ID != 1 {
			t.Fatal("the record has to be in the way of another shard")
		}
		for i := range 40 {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, n, subject, record.RequestID{}, Put(subject, "ann", "york"))
		}
		Update(t, n, large, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := Put(large, "bob", strings.Repeat("x", 300))(v)
			m.Writes[0].Body = make([]byte, record.MaxMutationBytes-500) // no space for another 300-byte posting
			return m, err
		})
		CloseNode(t, n)

		townToo(&config)
		config.MaxVersion = versions.Newest
		n = StartNode(t, config)
		defer CloseNode(t, n)
		Until(t, "the other shards are reindexed", func() bool {
			return !slices.ContainsFunc(n.Table().Shards()[1:], func(s *shard.Shard) bool {
				return s != n.Table().ShardOf(large) && !jobs.Of(s.Local()).HasAllTerms(t.Context())
			})
		})
		if jobs.Of(n.Table().ShardOf(large).Local()).HasAllTerms(t.Context()) {
			t.Error("the shard is said to be reindexed, and one record is not")
		}
		Update(t, n, large, record.RequestID{}, Put(large, "bob", "leeds"))
		awaitReindexed(t, n)
	})
}

func recordOf(t testing.TB, n *cluster.Node, subject record.Subject) record.Record {
	t.Helper()
	v, err := n.View(t.Context(), subject, base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	found, ok, err := v.Get(PatientKey(subject))
	if err != nil || !ok {
		t.Fatalf("%v: found %v, %v", subject, ok, err)
	}
	return found
}

// versionsFall checks that no version comes twice in a record's history.
func versionsFall(t testing.TB, n *cluster.Node, subject record.Subject) {
	t.Helper()
	v, err := n.View(t.Context(), subject, base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	last := ^uint64(0)
	for old, err := range v.History(PatientKey(subject)) {
		if err != nil || old.Version >= last {
			t.Errorf("%v: version %d behind %d, %v", subject, old.Version, last, err)
		}
		last = old.Version
	}
}

// Searches on every node are complete during reindexing and concurrent updates, and every record ends up with the new
// postings.
func TestReindexingBesideChanges(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.MaxVersion = versions.Oldest })
		const people = 60
		for i := range people {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, nodes[i%3], subject, record.RequestID{}, Put(subject, "ann", "york"))
		}
		for i := range nodes {
			CloseNode(t, nodes[i])
			nodes[i] = restart(t, nodes[i], townToo, []*cluster.Node{nodes[(i+1)%3]})
		}
		for i := range people {
			subject := record.Subject(fmt.Sprint("s", i))
			Update(t, nodes[i%3], subject, record.RequestID{}, PutBy(townProfile(), subject, "ann", "leeds"))
			if found := inLeeds(t, nodes[(i+1)%3]); found != i+1 {
				t.Fatalf("%d are found in Leeds after %d moved there", found, i+1)
			}
		}
		for _, n := range nodes {
			awaitReindexed(t, n)
			if found := inLeeds(t, n); found != people {
				t.Errorf("%s finds %d in Leeds", n.Identity().Node, found)
			}
		}
	})
}
