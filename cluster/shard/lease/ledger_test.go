package lease

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// applied is the leader's applied index in every script.
const applied = 10

// script is a history as leader a sees it. Times are in milliseconds. Unless a script says otherwise, the voters are a,
// b and c, and the others have all entries.
type script struct {
	*testing.T
	Ledger
	members Members
	lacks   map[raft.ServerID]uint64
	heard   map[raft.ServerID]int // by voter, about any server
}

func at(ms int) time.Time { return time.UnixMilli(int64(1e6 + ms)) }

// stable returns an old configuration, with a server for each letter.
func stable(voters, nonVoters string) Members {
	m := Members{Committed: true, AllHonour: true, SinceChange: time.Hour, SinceRemoval: time.Hour}
	for _, id := range voters {
		m.Servers = append(m.Servers, raft.Server{ID: raft.ServerID(id), Suffrage: raft.Voter})
	}
	for _, id := range nonVoters {
		m.Servers = append(m.Servers, raft.Server{ID: raft.ServerID(id), Suffrage: raft.Nonvoter})
	}
	return m
}

func (s *script) Members() Members { return s.members }

func (s *script) Match(server raft.ServerID, _ uint64) uint64 { return applied - s.lacks[server] }

func (s *script) LastHeard(voter, _ raft.ServerID, _ uint64) (time.Time, bool) {
	ms, known := s.heard[voter]
	return at(ms), known
}

func (s *script) elect(term uint64, ms int) { s.Begin(Election{Leader: "a", Term: term}, at(ms)) }

func (s *script) grant(to raft.ServerID, term uint64, ms int, want bool) {
	s.Helper()
	if got := s.Grant(to, term, s.members, at(ms)); got != want {
		s.Fatalf("at %d ms, granting %s a lease in term %d returns %v", ms, to, term, got)
	}
}

func (s *script) expectLimit(ms int, want uint64) {
	s.Helper()
	if got, _ := s.Limit(applied, s, at(ms)); got != want {
		s.Fatalf("at %d ms, entry %d may be visible, want %d", ms, got, want)
	}
}

// expectWait checks that the leader stays at an index until exactly the given time.
func (s *script) expectWait(index uint64, ms int) {
	s.Helper()
	s.expectLimit(ms-1, index)
	if _, retry := s.Limit(applied, s, at(ms-1)); !retry.Equal(at(ms)) || s.IsEmpty() {
		s.Fatalf("the leader retries at %v, want %d ms; the ledger is empty: %v", retry.Sub(at(0)), ms, s.IsEmpty())
	}
	s.expectLimit(ms, applied)
}

func runScripts(t *testing.T, scripts map[string]func(*script)) {
	for name, run := range scripts {
		t.Run(name, func(t *testing.T) {
			// A leader has no match index for itself.
			run(&script{T: t, members: stable("abc", ""), lacks: map[raft.ServerID]uint64{"a": applied}})
		})
	}
}

func TestGrants(t *testing.T) {
	runScripts(t, map[string]func(*script){
		"the leader waits half as long again as the holder": func(s *script) {
			s.elect(3, 0)
			s.grant("c", 3, 1000, true)
			s.expectLimit(1000, applied)
			s.lacks["b"], s.lacks["c"] = 5, 3
			s.expectWait(7, 1000+int(HolderDuration.Milliseconds())*3/2)
		},
		"each holder counts until its own expiry": func(s *script) {
			s.elect(3, 0)
			s.grant("b", 3, 1000, true)
			s.grant("c", 3, 1100, true)
			s.lacks["b"], s.lacks["c"] = 5, 3
			s.expectLimit(1479, 5)
			s.expectWait(7, 1580)
		},
		"the holder must be a member": func(s *script) {
			s.elect(3, 0)
			s.grant("d", 3, 0, false)
			s.members = stable("abc", "d")
			s.grant("d", 3, 0, true)
		},
		"the configuration must be committed": func(s *script) {
			s.elect(3, 0)
			s.members.Committed = false
			s.grant("c", 3, 0, false)
		},
		"every member must honour leases": func(s *script) {
			s.elect(3, 0)
			s.members.AllHonour = false
			s.grant("c", 3, 0, false)
		},
		"a lease outlasts the holder's removal": func(s *script) {
			s.elect(3, 0)
			s.grant("c", 3, 1000, true)
			s.members = stable("ab", "")
			s.lacks["c"] = 3
			s.expectWait(7, 1480)
		},
		"a delayed call changes nothing": func(s *script) {
			s.elect(4, 0)
			s.grant("c", 4, 1000, true)
			s.elect(4, 0)
			s.elect(3, 0)
			s.grant("c", 3, 1100, false)
			s.lacks["c"] = 3
			s.expectWait(7, 1480)
		},
	})
}

func TestEarlierLeases(t *testing.T) {
	runScripts(t, map[string]func(*script){
		"any voter may hold one": func(s *script) {
			s.elect(3, 0)
			s.expectLimit(0, applied)
			s.lacks["c"] = 3
			s.expectWait(7, 480)
		},
		"a non-voter may hold one": func(s *script) {
			s.members = stable("abc", "d")
			s.lacks["d"] = 3
			s.elect(3, 0)
			s.expectWait(7, 480)
		},
		"a recently removed server may hold one": func(s *script) {
			s.elect(3, 0)
			s.members.SinceRemoval = LeaderDuration
			s.expectLimit(0, applied)
			s.members.SinceRemoval--
			s.expectWait(0, 480)
		},
		"only the first leader after a split skips the wait": func(s *script) {
			s.lacks["c"] = 3
			s.Begin(Election{Leader: "a", Term: 2, Reshaped: true}, at(0))
			s.expectLimit(0, applied)
			s.Begin(Election{Leader: "a", Term: 3, Reshaped: true}, at(0))
			s.expectWait(7, 480)
		},
		"the first leader of an original shard waits": func(s *script) {
			s.lacks["c"] = 3
			s.elect(2, 0)
			s.expectWait(7, 480)
		},
		"a cluster without leases does not wait": func(s *script) {
			s.lacks["c"] = 3
			s.Begin(Election{Leader: "a", Term: 3, LeasesUnused: true}, at(0))
			s.expectLimit(0, applied)
		},
	})
}

// Server c is silent, and the leader is elected at 0 ms.
func TestReportsOfSilence(t *testing.T) {
	type heard = map[raft.ServerID]int
	waits := func(members Members, reports heard, until int) func(*script) {
		return func(s *script) {
			s.members, s.heard = members, reports
			s.lacks["c"] = 3
			s.elect(3, 0)
			s.expectWait(7, until)
		}
	}
	uncommitted, changed := stable("abc", ""), stable("abc", "")
	uncommitted.Committed = false
	changed.SinceChange = LeaderDuration - 1
	two, three := heard{"a": -300, "b": -400}, heard{"a": -300, "b": -400, "d": -100}
	runScripts(t, map[string]func(*script){
		"the later of two":         waits(stable("abc", ""), two, 180),
		"one of three":             waits(stable("abc", ""), heard{"a": -300}, 480),
		"two of four":              waits(stable("abcd", ""), two, 480),
		"three of five":            waits(stable("abcde", ""), three, 380),
		"the earliest majority":    waits(stable("abd", "c"), three, 180),
		"the holder's own report":  waits(stable("abc", ""), heard{"a": -300, "c": -300}, 480),
		"non-voters' reports":      waits(stable("ace", "bd"), three, 480),
		"heard after the election": waits(stable("abc", ""), heard{"a": 50, "b": 50}, 480),
		"uncommitted members":      waits(uncommitted, two, 480),
		"recently changed members": waits(changed, two, 480),
	})
}
