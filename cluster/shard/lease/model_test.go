package lease

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus/quorum"
)

// model runs the protocol in steps of tick, with delayed messages, cut links, elections and removals of non-voters. Raft
// is reduced to its guarantee: a new leader has every committed entry, and has moved a majority to its term.
type model struct {
	rng     *rand.Rand
	now     time.Duration
	events  map[time.Duration][]func()
	servers []*server // voters first
	voters  []raft.ServerID
	cuts    map[[2]*server]time.Duration // when each link recovers
	members Members
	// term is the latest term, committed the end of its log, and visible the highest index that any leader has shown.
	term, committed, visible uint64
}

const tick = 10 * time.Millisecond

// server is a replica with its own clock. It implements Group.
type server struct {
	m                     *model
	id                    raft.ServerID
	rate                  float64
	offset                time.Duration
	term, stored, visible uint64
	heard                 map[raft.ServerID]time.Time
	held                  *Held
	tenure                Tenure
	ledger                Ledger
	matches               map[raft.ServerID]uint64
	reports               map[[2]raft.ServerID]time.Time
}

func newModel(seed uint64) *model {
	m := &model{
		rng:     rand.New(rand.NewPCG(seed, 0)),
		events:  map[time.Duration][]func(){},
		cuts:    map[[2]*server]time.Duration{},
		members: stable("abcde"[:3+seed%3], "xy"),
		term:    1,
	}
	for _, s := range m.members.Servers {
		m.servers = append(m.servers, &server{
			m:      m,
			id:     s.ID,
			rate:   1 + float64(m.rng.IntN(3))/4,
			offset: time.Duration(m.rng.IntN(1000)) * time.Second,
			heard:  map[raft.ServerID]time.Time{},
		})
		if s.Suffrage == raft.Voter {
			m.voters = append(m.voters, s.ID)
		}
	}
	return m
}

func (s *server) scale(d time.Duration) time.Duration { return time.Duration(s.rate * float64(d)) }

func (s *server) now() time.Time { return at(0).Add(s.offset + s.scale(s.m.now)) }

func (s *server) Members() Members {
	members := s.m.members
	members.SinceRemoval = s.scale(members.SinceRemoval)
	members.SinceChange = members.SinceRemoval
	return members
}

func (s *server) Match(id raft.ServerID, _ uint64) uint64 { return s.matches[id] }

func (s *server) LastHeard(voter, id raft.ServerID, _ uint64) (time.Time, bool) {
	heard, known := s.reports[[2]raft.ServerID{voter, id}]
	return heard, known
}

func (s *server) enter(term uint64) {
	if term > s.term {
		s.term = term
		s.tenure.Leading = false
	}
}

// send runs receive after a delay, unless the link is cut.
func (s *server) send(to *server, receive func()) {
	m := s.m
	if m.now < m.cuts[[2]*server{s, to}] {
		return
	}
	due := m.now + tick*time.Duration(1+m.rng.IntN(1+m.rng.IntN(8)))
	m.events[due] = append(m.events[due], func() {
		to.heard[s.id] = to.now()
		receive()
	})
}

// request asks a presumed leader, which may be s, for a lease.
func (s *server) request(leader *server) {
	held, index := &Held{Since: s.now()}, uint64(0)
	c := quorum.ForFollower(quorum.Configuration{Voters: s.m.voters, Index: 1}, s.id, leader.id)
	decide := func() {
		if c.Decide(s.term) == quorum.Confirmed && s.visible >= index {
			s.held = held
		}
	}
	if s == leader {
		c = quorum.ForLeader(s.m.voters, s.id, s.term)
		held.Term = s.term
		index, _ = s.tenure.ReadIndex(s.term)
	} else {
		s.send(leader, func() {
			granted := leader.ledger.Grant(s.id, leader.term, leader.Members(), leader.now())
			index = leader.visible
			report := quorum.Report{Leads: granted && leader.tenure.IsCurrent(index), Term: leader.term, Configuration: 1}
			leader.send(s, func() {
				s.visible = max(s.visible, min(s.stored, index))
				c.AddReport(report)
				decide()
			})
		})
	}
	for _, voter := range s.m.servers[:len(s.m.voters)] {
		if c.NeedsTerm(voter.id) {
			s.send(voter, func() {
				term := voter.term
				voter.send(s, func() {
					c.AddTerm(term)
					decide()
				})
			})
		}
	}
}

// replicate sends the leader's log to a member, which responds with its match index and a report of silence.
func (s *server) replicate(to *server) {
	term, index, matches, reports := s.term, s.stored, s.matches, s.reports
	s.send(to, func() {
		if to.term > term {
			return
		}
		to.enter(term)
		to.stored = max(to.stored, index)
		silences := map[raft.ServerID]time.Duration{}
		for id, heard := range to.heard {
			silences[id] = to.now().Sub(heard)
		}
		to.send(s, func() {
			matches[to.id] = max(matches[to.id], index)
			for id, silence := range silences {
				reports[[2]raft.ServerID{to.id, id}] = s.now().Add(-silence)
			}
		})
	})
}

// lead performs one step of a server that believes itself to be the leader.
func (s *server) lead() {
	m := s.m
	if s.term == m.term && m.rng.IntN(20) == 0 {
		m.committed++
		s.stored = m.committed
	}
	s.replicate(m.servers[m.rng.IntN(len(m.members.Servers))])
	m.servers[m.rng.IntN(len(m.servers))].request(s)
	limit, _ := s.ledger.Limit(s.stored, s, s.now())
	s.visible = max(s.visible, limit)
	m.visible = max(m.visible, s.visible)
}

func (m *model) elect() {
	m.term++
	m.committed++
	majority := m.rng.Perm(len(m.voters))[:len(m.voters)/2+1]
	for _, i := range majority {
		m.servers[i].enter(m.term)
	}
	s := m.servers[majority[0]]
	s.stored = m.committed
	s.tenure = Tenure{Leading: true, Term: m.term, Marker: m.committed}
	s.matches = map[raft.ServerID]uint64{}
	s.reports = map[[2]raft.ServerID]time.Time{}
	s.ledger.Begin(Election{Leader: s.id, Term: m.term, Reshaped: true}, s.now())
}

// cut cuts most of a server's links for up to a second.
func (m *model) cut(s *server) {
	until := m.now + tick*time.Duration(m.rng.IntN(100))
	for _, other := range m.servers {
		if m.rng.IntN(4) > 0 {
			m.cuts[[2]*server{s, other}] = until
			m.cuts[[2]*server{other, s}] = until
		}
	}
}

func (m *model) step() {
	m.now += tick
	m.members.SinceRemoval += tick
	for _, event := range m.events[m.now] {
		event()
	}
	delete(m.events, m.now)
	switch draw := m.rng.IntN(300); {
	case draw < 4 || m.term == 1:
		m.elect()
	case draw < 9:
		m.cut(m.servers[m.rng.IntN(len(m.servers))])
	case draw < 10 && len(m.members.Servers) > len(m.voters):
		m.members.Servers = m.members.Servers[:len(m.members.Servers)-1]
		m.members.SinceRemoval = 0
	}
	for _, s := range m.servers {
		if s.tenure.Leading {
			s.lead()
		}
	}
}

// leasedIndex returns the newest entry that a leased read would take into account, or false without a usable lease.
func (s *server) leasedIndex() (uint64, bool) {
	switch {
	case !s.held.ValidAt(s.now()):
		return 0, false
	case s.held.Term != 0:
		return s.visible, s.held.Confirms(s.tenure)
	}
	return s.stored, true
}

func TestHoldersHaveEveryVisibleEntry(t *testing.T) {
	seeds := uint64(300)
	if testing.Short() {
		seeds = 20
	}
	var reads, shown uint64
	for seed := range seeds {
		m := newModel(seed)
		for range 400 {
			m.step()
			for _, s := range m.servers {
				index, leased := s.leasedIndex()
				if !leased {
					continue
				}
				reads++
				if index < m.visible {
					t.Fatalf("seed %d, at %v: %s reads at entry %d, but %d is visible", seed, m.now, s.id, index, m.visible)
				}
			}
		}
		shown += m.visible
	}
	if reads < 100*seeds || shown < 10*seeds {
		t.Errorf("only %d leased reads and %d visible entries, so the model shows little", reads, shown)
	}
}
