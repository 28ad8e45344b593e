package consensus

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// show renders members as "(c) a b", learners in brackets.
func show(m Members) string {
	var names []string
	for _, s := range m.Servers {
		name := string(s.ID)
		if s.Suffrage != raft.Voter {
			name = "(" + name + ")"
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// agree waits until the named nodes have committed the leader's configuration, and checks it against want and raft's
// own view.
func (n *network) agree(want string, names ...string) {
	n.t.Helper()
	leader := n.leader().group.Membership.Members()
	for _, name := range names {
		g, _ := n.nodes[name].now()
		for range 200 {
			if m := g.Membership.Members(); m.Committed && m.Index == leader.Index {
				break
			}
			<-time.After(20 * time.Millisecond)
		}
		m := g.Membership.Members()
		if show(m) != want || !m.Committed || m.Index != leader.Index {
			n.t.Errorf("%s has %q at %d, committed %v, want %q at %d", name, show(m), m.Index, m.Committed, want, leader.Index)
		}
		if theirs := g.raft.GetConfiguration().Configuration().Servers; !reflect.DeepEqual(theirs, m.Servers) {
			n.t.Errorf("%s: raft has %v, Members %v", name, theirs, m.Servers)
		}
		ids, index := g.Membership.Voters()
		if len(ids) != len(strings.Fields(want))-strings.Count(want, "(") || index != m.Index {
			n.t.Errorf("%s: voters %v at %d of %q at %d", name, ids, index, want, m.Index)
		}
	}
}

func TestMembersFollowEveryChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{SnapshotEntries: 10, TrailingEntries: 2}, "a", "b", "c")
		defer n.close()
		n.agree("a b c", "a", "b", "c")
		must(t, n.lead("a").group.Membership.Demote(timeout(t), "c", 0))
		n.agree("(c) a b", "a", "b", "c")
		n.nodes["c"].crash()
		n.nodes["b"].crash()
		n.agree("(c) a b", "a", "b", "c")
		for i := range 30 {
			propose(t, n.leader().group, fmt.Sprint(i))
		}
		n.nodes["b"].crash()
		n.agree("(c) a b", "a", "b", "c")
		must(t, n.lead("a").group.Membership.AddVoter(timeout(t), "c", "c", 0))
		n.agree("a b c", "a", "b", "c")
		must(t, n.lead("a").group.Membership.RemoveServer(timeout(t), "c", 0))
		n.agree("a b", "a", "b")
		must(t, n.lead("a").group.Membership.Demote(timeout(t), "a", 0))
		n.agree("(a) b", "a", "b")
	})
}

// A change made by a leader without a majority shows as uncommitted, and is discarded when the others continue without
// it.
func TestUncommittedChangeIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, Limits{}, "a", "b", "c")
		defer n.close()
		old := n.lead("a")
		n.agree("a b c", "a", "b", "c")
		n.setCut("a", true)
		if err := old.group.Membership.RemoveServer(timeout(t), "c", 0); err == nil {
			t.Error("a change without a majority was made")
		}
		if m := old.group.Membership.Members(); show(m) != "a b" || m.Committed {
			t.Errorf("the cut off leader has %q, committed %v", show(m), m.Committed)
		}
		for i := range 5 {
			propose(t, n.leader().group, fmt.Sprint(i))
		}
		n.setCut("a", false)
		n.settle()
		n.agree("a b c", "a", "b", "c")
	})
}

// After any sequence of operations, the latest configuration is the last one in the log, or else the snapshot's.
func TestLatestConfigurationAgainstModel(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		l := &latestConfiguration{self: "a"}
		entries := map[uint64]bool{} // index: is it a configuration?
		var last, committed, snapshot, inSnapshot uint64
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			newest := inSnapshot
			for i := snapshot + 1; i <= last; i++ {
				if entries[i] {
					newest = i
				}
			}
			if got := l.load(); got.index != newest {
				rt.Fatalf("latest is of %d, want %d", got.index, newest)
			}
			switch rapid.IntRange(0, 5).Draw(rt, "what") {
			case 0: // a new configuration requires the previous one to be committed
				committed = max(committed, newest)
				fallthrough
			case 1:
				last++
				entries[last] = committed >= newest && rapid.Bool().Draw(rt, "configuration")
				l.appended(configurationEntry(last, kindOf(entries[last])))
			case 2:
				if last > committed {
					from := rapid.Uint64Range(committed+1, last).Draw(rt, "from")
					l.truncate(from)
					last = from - 1
				}
			case 3:
				committed = rapid.Uint64Range(committed, max(committed, last)).Draw(rt, "committed")
			case 4:
				for i := snapshot + 1; i <= committed; i++ {
					if entries[i] {
						inSnapshot = i
					}
				}
				snapshot = committed
				if inSnapshot > 0 {
					l.snapshot(raft.SnapshotMeta{Index: snapshot, ConfigurationIndex: inSnapshot})
				}
			case 5: // restart: raft reads the last entry, then all after the snapshot
				l = &latestConfiguration{self: "a"}
				if inSnapshot > 0 {
					l.snapshot(raft.SnapshotMeta{Index: snapshot, ConfigurationIndex: inSnapshot})
				}
				if last > snapshot {
					l.read(configurationEntry(last, kindOf(entries[last])))
				}
				for i := snapshot + 1; i <= last; i++ {
					l.read(configurationEntry(i, kindOf(entries[i])))
				}
			}
		}
	})
}

func kindOf(configuration bool) raft.LogType {
	if configuration {
		return raft.LogConfiguration
	}
	return raft.LogCommand
}

func configurationEntry(index uint64, kind raft.LogType) *raft.Log {
	l := &raft.Log{Index: index, Type: kind}
	if kind == raft.LogConfiguration {
		l.Data = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}})
	}
	return l
}

// A snapshot's configuration overrides an uncommitted entry below its index.
func TestAnInstalledSnapshotReplacesWhatWasNeverCommitted(t *testing.T) {
	l := &latestConfiguration{self: "a"}
	l.appended(configurationEntry(3, raft.LogConfiguration))
	l.appended(configurationEntry(50, raft.LogConfiguration))
	l.snapshot(raft.SnapshotMeta{Index: 100, ConfigurationIndex: 3})
	if got := l.load().index; got != 3 {
		t.Errorf("latest is of %d", got)
	}
	l.truncate(101)
	l.read(configurationEntry(60, raft.LogConfiguration))
	if got := l.load().index; got != 3 {
		t.Errorf("after a truncation an entry that was read made it %d", got)
	}
}

// The configuration that a node had before is the predecessor only of one that it has just appended.
func TestEarlierVoters(t *testing.T) {
	l := &latestConfiguration{self: "a"}
	for _, step := range []struct {
		event, voters string
		index         uint64
		want          string
	}{
		{"append", "a b", 1, "[]"},
		{"append", "a b c", 5, "[a b]"},
		{"read", "a c d", 9, "[]"},
		{"append", "a c", 11, "[a c d]"},
		{"append", "a", 13, "[a c]"},
		{"truncate", "", 13, "[a c d]"},
		{"snapshot", "a e", 20, "[]"},
	} {
		var c raft.Configuration
		for _, id := range strings.Fields(step.voters) {
			c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id)})
		}
		entry := &raft.Log{Index: step.index, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}
		switch step.event {
		case "append":
			l.appended(entry)
		case "read":
			l.read(entry)
		case "truncate":
			l.truncate(step.index)
		case "snapshot":
			l.snapshot(raft.SnapshotMeta{Index: step.index, ConfigurationIndex: step.index, Configuration: c})
		}
		if got := fmt.Sprint(l.load().earlier); got != step.want {
			t.Errorf("%+v: got %s", step, got)
		}
	}
}

func TestErasedEndCountsUntilALaterTerm(t *testing.T) {
	for saved, want := range map[uint64]uint64{1: 0, 2: 900} {
		g := openLone(t, loneConfig(newMemoryLog(), &ledger{}))
		must(t, g.Leadership.AwaitLeadership(t.Context()))
		g.erased.Store(&electionState{LastTerm: saved, Last: 900})
		if got := g.ErasedEnd(); got != want {
			t.Errorf("erased in term %d, in term %d: got %d", saved, g.Term(), got)
		}
	}
}

func BenchmarkVoters(b *testing.B) {
	g := openLone(b, loneConfig(newMemoryLog(), &ledger{}))
	b.Run("Voters", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if ids, _ := g.Membership.Voters(); len(ids) != 1 {
				b.Fatal(ids)
			}
		}
	})
	b.Run("Members", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if m := g.Membership.Members(); len(m.Servers) != 1 {
				b.Fatal(m)
			}
		}
	})
	b.Run("GetConfiguration", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if c := g.raft.GetConfiguration().Configuration(); len(c.Servers) != 1 {
				b.Fatal(c)
			}
		}
	})
}
