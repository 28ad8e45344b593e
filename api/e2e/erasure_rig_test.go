package e2e

import (
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
)

// erasureRig is a cluster in simulated time, with a driver for every kind of record. Requests go to the first node.
type erasureRig struct {
	*lifeWorld
	spines []*spine
	// If set, startsWith changes the configuration of a node that replaces the only one.
	startsWith func(*cluster.Config)
}

// newErasureRig starts a cluster on a fixed date. The test must run in clustertest.Simulate.
func newErasureRig(t *testing.T, count int, changes ...func(*cluster.Config)) *erasureRig {
	w := &erasureRig{spines: newSpines(t, count, append(changes, beatSlowly)...)}
	s := w.spines[0]
	(&secretWorld{spine: s}).register()
	for _, id := range []string{lifeMailbox, "CLINIC", "B86016GP"} {
		s.change(string(mailboxes.RegistrySubject(id)), practiceMailbox(id))
	}
	w.lifeWorld = &lifeWorld{
		clinicalRig: clinicalRig{spine: s}, rng: mathrand.New(mathrand.NewPCG(1, 0)), store: s.env().Store,
		lifeModel: lifeModel{owners: map[string]*lifeNumber{}, marks: map[string]*lifeRecord{}}, happened: map[string]int{},
	}
	drivers := lifeDrivers()
	for _, declared := range catalogue().Personal() {
		driver := drivers[declared.Table]
		for d := &driver; d != nil; d = d.other {
			w.kinds = append(w.kinds, &lifeKind{declared.RecordType, *d})
		}
	}
	return w
}

// newPatient loads a patient.
func (w *erasureRig) newPatient() *lifeNumber {
	n := w.add(w.drawDetails(w.rng).with("number", nth(100+len(w.numbers))))
	w.load(n.loadLine("", ""))
	return n
}

// newFullPatient loads a patient, and writes every kind of record for them.
func (w *erasureRig) newFullPatient() *lifeNumber {
	n := w.newPatient()
	for _, kind := range w.kinds {
		if kind.write != nil {
			w.writeRecord(kind, n)
		}
	}
	follower{spine: w.spine, persona: "app:mns"}.list("PUT", "ward", n.number, 204) // lists have no driver
	return n
}

// recordDeath registers a death. The back office confirms it if the patient's recent care has made it doubtful.
func (w *erasureRig) recordDeath(n *lifeNumber) {
	w.registerDeath(n)
	if w.registration(n.registration).Get("status").Str == "unresolved" {
		w.expect(w.resolve(n.registration, `{"nhsNumber":"`+n.number+`"}`), 200, "status", "matched")
	}
}

// admin sends an admin request. The fields of its body are name and text in turn.
func (s *spine) admin(method, path string, fields ...string) *httptest.ResponseRecorder {
	var members []string
	for pair := range slices.Chunk(fields, 2) {
		members = append(members, fmt.Sprintf("%q:%q", pair[0], pair[1]))
	}
	return s.adminJSON(method, path, "{"+strings.Join(members, ",")+"}")
}

func (s *spine) adminJSON(method, path, body string) *httptest.ResponseRecorder {
	return sendAdmin(s.edge, method, "/admin/v1/"+path, body)
}

// erasureCode returns the code of a dry run.
func (s *spine) erasureCode(number string) string {
	s.t.Helper()
	return s.expect(s.admin("POST", "erasures/plan", "nhsNumber", number), 200).Get("confirm").Str
}

func (s *spine) erase(number, code string) *httptest.ResponseRecorder {
	return s.admin("POST", "erasures", "nhsNumber", number, "reason", "Order 12", "confirm", code)
}

// hold places a legal hold, or releases it if path is "holds/release".
func (s *spine) hold(path, number string) *httptest.ResponseRecorder {
	return s.admin("POST", path, "nhsNumber", number, "reference", "Case 7", "reason", "Inquest")
}

// awaitRegister lets time pass until a value of the list of erasures is as wanted.
func (s *spine) awaitRegister(path, want string) {
	s.t.Helper()
	for range 120 {
		if s.expect(s.admin("GET", "erasures"), 200).Get(path).String() == want {
			return
		}
		clustertest.Pause(s.t, time.Second)
	}
	s.t.Fatalf("%s is not %q: %s", path, want, s.admin("GET", "erasures").Body)
}

// storedText is the decoded text of one version, search document, posting or event.
type storedText struct {
	key  record.Key
	what string
	text string
}

// storedTexts returns everything in a node's replicas. A scan does not show deleted records, so it also reads the history of
// the keys in earlier.
func (s *spine) storedTexts(earlier []storedText) (all []storedText) {
	check := func(err error) {
		if err != nil {
			s.t.Fatal(err)
		}
	}
	add := func(key record.Key, what string, parts ...[]byte) {
		all = append(all, storedText{key, what, strings.ToLower(fmt.Sprintf("%s %s %s", string(key.Subject), key.Rest, parts))})
	}
	for _, shard := range s.Table().Shards() {
		state := shard.Local().State
		view, err := state.View(state.AppliedIndex())
		check(err)
		keys := map[record.Key]bool{}
		for _, e := range earlier {
			if e.what == "version" && view.Bounds().Owns(e.key.Slot()) {
				keys[e.key] = true
			}
		}
		for table := range record.Events {
			if table == record.Documents {
				continue
			}
			for rec, err := range view.Records(table, 0, record.ControlSlot) {
				check(err)
				keys[rec.Key] = true
			}
		}
		fields := map[uint16]bool{}
		for key := range keys {
			for rec, err := range view.History(key) {
				check(err)
				add(key, "version", rec.Attributes, rec.Body)
			}
			document, postings, _, err := view.SearchRecord(key)
			check(err)
			if document != nil {
				add(key, "document", document)
			}
			for _, p := range postings {
				fields[p.Field] = true
			}
		}
		for field := range uint16(512) {
			fields[field] = true
		}
		for field := range fields {
			for p, err := range view.Postings(field, nil, nil) {
				check(err)
				add(p.Key, "posting", p.Value)
			}
		}
		for e, err := range view.Events(0) {
			check(err)
			add(record.Key{Subject: e.Subject, Table: record.Events}, "event", e.Body)
		}
		view.Close()
	}
	return all
}

// versionsOf returns the sorted versions under an NHS number in some tables.
func versionsOf(all []storedText, number string, tables ...record.Table) (texts []string) {
	for _, e := range all {
		if e.what == "version" && string(e.key.Subject) == number && slices.Contains(tables, e.key.Table) {
			texts = append(texts, e.text)
		}
	}
	slices.Sort(texts)
	return texts
}

// beatSlowly lengthens the interval of raft's heartbeats, which are most of the cost of simulated minutes.
func beatSlowly(c *cluster.Config) { c.ElectionTimeout = 5 * time.Second }

// collectGarbage lets enough time pass for all replaced versions and expired events to go.
func (w *erasureRig) collectGarbage() { clustertest.Pause(w.t, 100*time.Second) }

// restore takes a backup, and then replaces the rig's only node with one that is restored from an earlier one.
func (w *erasureRig) restore(t *testing.T, location, backupID string) {
	clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: location})
	w.restoreWithoutBackup(t, location, backupID)
}

// restoreWithoutBackup replaces the rig's only node with one that is restored from a backup, as the command does it.
func (w *erasureRig) restoreWithoutBackup(t *testing.T, location, backupID string) {
	w.awaitRegister("erasures.#.missingFrom", "[]")
	now := w.Now()
	clustertest.CloseNode(t, w.Node.Node)
	a := clustertest.OpenArchive(t, location, nil)
	options := clustertest.RestoreOptionsFor(t, a, archive.Choice{Backup: backupID})
	later, err := recovery.FindLater(t.Context(), a, options.Moment, false, nil, time.Time{})
	clustertest.NoError(t, err)
	later.Tables = api.Comparisons(now, options.Moment.Cut.Version)
	options.Later = later
	options.Drop, options.Set = api.AfterRestore()
	maps.Copy(options.Set, backup.FindErasures(t.Context(), a, options.Moment, nil).Records(options.Moment))
	services := api.NewNode()
	node := clustertest.RestoreStandalone(t, options, func(c *cluster.Config) {
		*c = services.Configure(*c)
		if w.startsWith != nil {
			w.startsWith(c)
		}
	})
	w.spine = openSpine(t, services, node)
	w.spines, w.store = []*spine{w.spine}, w.env().Store
	w.awaitRegister("reapplying", "")
}

// chooseLostNode sends requests to the control group's leader, and returns the two other nodes. Each shard must have one
// voter. patient loads a patient who is in a shard of lost, or in another.
func (w *erasureRig) chooseLostNode() (host, lost *spine, patient func(onLost bool) *lifeNumber) {
	leads := func(subject string) func(*spine) bool {
		return func(s *spine) bool { return s.Table().ShardOf(record.Subject(subject)).LocalLeader() != nil }
	}
	w.spine = w.spines[slices.IndexFunc(w.spines, leads(record.ControlPrefix))]
	others := slices.DeleteFunc(slices.Clone(w.spines), leads(record.ControlPrefix))
	slices.SortFunc(others, func(a, b *spine) int {
		return len(clustertest.LocalShards(a.Node.Node)) - len(clustertest.LocalShards(b.Node.Node))
	})
	host, lost = others[0], others[1]
	return host, lost, func(onLost bool) *lifeNumber {
		for {
			if n := w.newPatient(); leads(n.number)(lost) == onLost {
				return n
			}
		}
	}
}

// restoreShardsOf removes a node, closes host, and restores the shards of the first into the directory of the second.
func (w *erasureRig) restoreShardsOf(
	t *testing.T, lost, host *spine, location string,
) (archive.Moment, []base.ShardID) {
	gone, was := clustertest.LocalShards(lost.Node.Node), host.Config()
	gone = slices.DeleteFunc(gone, func(id base.ShardID) bool {
		return lost.Table().ShardByID(id).LocalLeader() == nil
	})
	_ = lost.Close()
	clustertest.Until(t, "the removal", func() bool {
		return w.RemoveNode(t.Context(), lost.Identity().Node, true) == nil
	})
	clustertest.Until(t, "the host knows of it", func() bool { return len(host.Members()) == 2 })
	clustertest.CloseNode(t, host.Node.Node)
	a := clustertest.OpenArchive(t, location, nil)
	m := clustertest.RestoreOptionsFor(t, a, archive.Choice{}).Moment
	for _, id := range gone {
		options := recovery.ShardRestoreOptions{Archive: a, Moment: m, Shard: id, Dir: was.Dir, DiscardNewer: true}
		clustertest.NoError(t, recovery.RestoreShard(t.Context(), options))
	}
	return m, gone
}

// restart starts a closed node again.
func (w *erasureRig) restart(t *testing.T, closed *spine) {
	was := closed.Config()
	services := api.NewNode()
	config := clustertest.NetworkConfig(t, filepath.Dir(was.Dir), was.NodeID,
		clustertest.ListenAt(t, was.Network.PeerAddress))
	openSpine(t, services, clustertest.StartJoining(t, w.Node.Node, services.Configure(config)))
}

// mustErase erases a person.
func (s *spine) mustErase(number string) {
	s.t.Helper()
	s.expect(s.erase(number, s.erasureCode(number)), 200, "finished", "true")
}
