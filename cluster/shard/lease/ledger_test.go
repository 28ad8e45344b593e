package lease

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func at(ms int) time.Time { return time.UnixMilli(int64(1e6 + ms)) }

func instant(ms int) Instant { return Instant{Own: at(ms)} }

// ids returns a server for each letter.
func ids(letters string) (servers []raft.ServerID) {
	for _, letter := range letters {
		servers = append(servers, raft.ServerID(letter))
	}
	return servers
}

// logOf returns a log that is visible to its end.
func logOf(voters string, last uint64) Log {
	log := Log{Visible: last, Committed: last, Last: last, Members: Members{Index: 1, Voters: ids(voters)}}
	for _, id := range ids(voters) {
		log.Members.Servers = append(log.Members.Servers, raft.Server{ID: id})
	}
	return log
}

// script is term 3 as its leader a sees it. It has applied entry 10.
type script struct {
	*testing.T
	Ledger
	log     Log
	matches map[raft.ServerID]uint64
}

func runScript(t *testing.T, name, voters string, steps func(*script)) {
	t.Run(name, func(t *testing.T) {
		steps(&script{T: t, Ledger: NewLedger("a", 3), log: logOf(voters, 2), matches: map[raft.ServerID]uint64{}})
	})
}

// ack reports that each of the voters has an entry, and promises to the holders. "?" stands for unknown ones.
func (s *script) ack(voters string, index uint64, holders string) {
	for _, voter := range ids(voters) {
		s.Note(voter, s.Term(), index, Holders{Unknown: holders == "?", Servers: ids(holders)})
		if voter != "a" {
			s.matches[voter] = max(s.matches[voter], index)
		}
	}
}

func (s *script) expect(want uint64) {
	s.Helper()
	got := s.Limit(10, s.log, func(server raft.ServerID) uint64 { return s.matches[server] })
	if got != want {
		s.Fatalf("entry %d may be visible, want %d", got, want)
	}
}

func TestAReleaseOverlooksOneMember(t *testing.T) {
	runScript(t, "two holders lack the entry", "abcde", func(s *script) {
		s.ack("de", 4, "de")
		s.ack("abc", 10, "de")
		match := func(server raft.ServerID) uint64 { return s.matches[server] }
		if got := s.LimitAt("d", 10, s.log, match); got != 4 {
			s.Errorf("d may show entry %d, although e has only 4", got)
		}
		s.ack("e", 10, "de")
		s.expect(4)
		if got := s.LimitAt("d", 10, s.log, match); got != 10 {
			s.Errorf("d may show entry %d, want 10", got)
		}
	})
}

func TestExcuses(t *testing.T) {
	runScript(t, "no holder but the leader", "abc", func(s *script) {
		s.ack("a", 10, "")
		s.ack("b", 12, "a")
		s.expect(10)
	})
	runScript(t, "a holder that only another voter knows", "abc", func(s *script) {
		s.ack("a", 10, "")
		s.ack("b", 10, "c")
		s.expect(0)
		s.ack("c", 7, "")
		s.expect(7)
		s.ack("b", 10, "")
		s.expect(10)
	})
	runScript(t, "an excuse covers no later entry", "abc", func(s *script) {
		s.ack("ab", 5, "")
		s.ack("ab", 10, "c")
		s.expect(5)
		s.ack("ab", 7, "") // these reports were delayed
		s.expect(7)
	})
	runScript(t, "an excuse from another term", "abc", func(s *script) {
		s.ack("a", 10, "")
		s.Note("b", 2, 10, Holders{})
		s.expect(0)
	})
	runScript(t, "a voter that has just started", "abc", func(s *script) {
		s.ack("a", 10, "")
		s.ack("b", 10, "?")
		s.expect(0)
		s.ack("c", 10, "")
		s.expect(10)
	})
	runScript(t, "half of the voters and a non-voter", "abcd", func(s *script) {
		s.ack("abx", 10, "")
		s.ack("c", 10, "d")
		s.expect(0)
	})
	runScript(t, "a minority keeps its promise", "abcde", func(s *script) {
		s.ack("d", 10, "e")
		s.ack("abc", 10, "")
		s.expect(10)
	})
	runScript(t, "a holder that has been removed", "ab", func(s *script) {
		s.ack("ab", 10, "c")
		s.expect(0)
	})
}
