package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Shown is what a leader shows of a shard, by its own word: the asking node must prove that it
// led when it said so.
type Shown struct {
	Verdict Verdict
	// Term and configuration are the leader's: the log index of the entry that made the
	// group's servers what they are.
	Term, configuration uint64
	Visible             uint64
	// lease: who asks wants a read lease, and in the answer, was given one.
	lease bool
}

// roundsOf asks other nodes what is visible of the shards that they lead: one message to
// a node for all shards and everybody who waits. Who comes while enough rounds are under
// way joins the next.
type roundsOf struct {
	Host *Host
	// Visible is what is visible here of a shard; 0 where it is not held.
	Visible func(ShardID) uint64

	Mu sync.Mutex
	To map[string]*rounds
}

// rounds are those to one node.
type rounds struct {
	server string
	Flying int
	next   *round
	// took is about how long a round takes, when nothing is in its way; 0 is not known.
	took time.Duration
	// Gathering: next has a sender, and readers that come before it is sent join it.
	Gathering bool
}

// round is one message and its answer.
type round struct {
	shards  map[ShardID]Shown
	sent    time.Time
	done    chan struct{}
	failure error
}

// roundPatience is how long a round may take: a node that does not answer is cut off, or
// stuck, and by then others may have elected another. Who waited has a second left of
// ProofPatience to ask that one.
const roundPatience = 1500 * time.Millisecond

// roundsFlying bounds the rounds under way to a node that is roundFar or farther: with one, a reader would wait up
// to two round trips; each further one is another message. A near node is asked once at a
// time, for all who wait: it costs less, and is soon over.
const (
	roundsFlying = 3
	roundFar     = 5 * time.Millisecond
)

// ask returns what the server shows of the shard, asked after the call began, and when
// that was. It may want a read lease too.
func (q *roundsOf) ask(ctx context.Context, server string, id ShardID, lease bool) (Shown, time.Time, error) {
	r := q.join(server, id, lease)
	select {
	case <-r.done:
	case <-ctx.Done():
		return Shown{}, time.Time{}, ctx.Err()
	}
	if r.failure != nil {
		return Shown{}, time.Time{}, r.failure
	}
	return r.shards[id], r.sent, nil
}

func (q *roundsOf) join(server string, id ShardID, lease bool) *round {
	q.Mu.Lock()
	defer q.Mu.Unlock()
	if q.To == nil {
		q.To = map[string]*rounds{}
	}
	at := q.To[server]
	if at == nil {
		at = &rounds{server: server}
		q.To[server] = at
	}
	if at.next == nil {
		at.next = &round{shards: map[ShardID]Shown{}, done: make(chan struct{})}
	}
	joined := at.next
	joined.shards[id] = Shown{lease: lease || joined.shards[id].lease}
	q.launch(at)
	return joined
}

// take ends the gathering of a round, nil when it was given up. Everybody who is ready to run
// has had his turn, so that those who came together share one message.
func (q *roundsOf) take(at *rounds) *round {
	runtime.Gosched()
	q.Mu.Lock()
	defer q.Mu.Unlock()
	r := at.next
	at.next, at.Gathering = nil, false
	return r
}

// launch sends the round that waits, if one may go; q.mu is held.
func (q *roundsOf) launch(at *rounds) {
	most := roundsFlying
	if at.took > 0 && at.took < roundFar {
		most = 1
	}
	if at.next == nil || at.Gathering || at.Flying >= most {
		return
	}
	at.Flying++
	at.Gathering = true
	// Not on the node's list of work: it ends with the transport, which Close closes.
	go func() {
		r := q.take(at)
		if r != nil {
			q.fly(r, at.server)
			close(r.done)
		}
		q.Mu.Lock()
		defer q.Mu.Unlock()
		at.Flying--
		if r != nil && r.failure == nil {
			// The shortest recent round. It rises a little with each that took longer, since where cores are short most
			// do.
			took := q.Host.Clock.Base.Now().Sub(r.sent)
			if at.took == 0 {
				at.took = took
			}
			at.took = max(1, min(took, at.took+at.took/32+1))
		}
		if r != nil && r.failure != nil && at.next != nil {
			// Who waited behind it would wait as long again, and may find another leader by now.
			at.next.failure = errSilent
			close(at.next.done)
			at.next = nil
		}
		q.launch(at)
		if at.Flying == 0 && at.next == nil {
			delete(q.To, at.server) // servers come and go
		}
	}()
}

func (q *roundsOf) fly(r *round, server string) {
	ctx, cancel := context.WithTimeout(q.Host.Ctx, roundPatience)
	defer cancel()
	ids := make([]ShardID, 0, len(r.shards))
	question := binary.AppendUvarint(nil, uint64(len(r.shards)))
	for id, asked := range r.shards {
		ids = append(ids, id)
		what := uint64(id)
		if asked.lease {
			what |= LeaseAsked
		}
		question = binary.AppendUvarint(question, what)
		question = binary.AppendUvarint(question, q.Visible(id))
	}
	r.sent = q.Host.Clock.Base.Now()
	answer, err := q.Host.Peers.Call(ctx, server, CallVisible, question)
	if err != nil {
		r.failure = errSilent // it may have died: asking again, maybe another, is harmless
		return
	}
	for _, id := range ids {
		var s Shown
		if s, answer, err = cutShown(answer); err != nil {
			r.failure = err
			return
		}
		r.shards[id] = s
	}
}

// LeaseAsked goes with a shard's number when a read lease is asked for, and leaseGranted with the
// verdict when it is given. Builds that do not know them are never asked; see entries.leases.
const (
	LeaseAsked   = 1 << 15
	leaseGranted = 1 << 7
)

// Show is what this replica shows, if it leads; another node asked, which may want a read lease and has seen so much.
func (r *Replica) Show(from string, seen uint64, lease bool) Shown {
	r.Reports.note(from, seen, r.Visible.Load(), r.Clock.Base.Now())
	term, marker, leading := r.Tenure()
	if !leading {
		return Shown{Verdict: VerdictNotLeader}
	}
	members := r.Group().Members()
	lease = lease && r.grant(raft.ServerID(from), term, members)
	visible := r.Visible.Load() // after the lease was given
	if visible < marker {
		// Its term stands a moment before V is raised to its marker. Until then V is what an
		// earlier leader announced, below what that one acknowledged.
		return Shown{Verdict: VerdictNotLeader}
	}
	configuration := uint64(0) // one that is not committed may not stay: who asks wants another proof
	if members.Committed {
		configuration = members.Index
	}
	return Shown{VerdictDone, term, configuration, visible, lease}
}

// AppendShown appends what a leader shows to the answer of a round.
func AppendShown(b []byte, s Shown) []byte {
	what := byte(s.Verdict)
	if s.lease {
		what |= leaseGranted
	}
	b = append(b, what)
	b = binary.AppendUvarint(b, s.Term)
	b = binary.AppendUvarint(b, s.configuration)
	return binary.AppendUvarint(b, s.Visible)
}

func cutShown(b []byte) (s Shown, rest []byte, err error) {
	if len(b) == 0 {
		return s, nil, ErrPeerCodec
	}
	s.Verdict, s.lease, b = Verdict(b[0]&^leaseGranted), b[0]&leaseGranted != 0, b[1:]
	for _, field := range []*uint64{&s.Term, &s.configuration, &s.Visible} {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return s, nil, ErrPeerCodec
		}
		*field, b = v, b[n:]
	}
	return s, b, nil
}

// catchUp asks the leader what is visible and waits until that is visible here. The
// age of what is shown counts from when the question was sent.
func (r *Replica) catchUp(ctx context.Context, leader string) error {
	visible, sent, lease, err := r.provenVisible(ctx, leader)
	if err != nil {
		return err
	}
	r.Announce(visible)
	if err := r.awaitLog(ctx, visible); err != nil {
		return err
	}
	if r.met.Load() == nil { // no read is answered from a state that may not be the shard's
		if err := r.meet(ctx, leader); err != nil {
			return err
		}
	}
	r.Freshened(sent)
	if lease {
		r.Lease.hold(sent, 0)
	}
	return nil
}

// provenVisible returns what the leader shows, with the proof that it led after the
// question was sent, and whether it gave a read lease.
//
// The proof is a majority of the voters that say the leader's own term, each asked after
// that moment: a later leader needs a majority to take on a higher term first. With
// three voters the leader and this one are a majority, so that a follower's read costs
// one round trip; where they are not, the others are asked beside the leader and not
// after it. What counts as a majority is the leader's to say: a replica with another
// configuration asks the leader for the proof instead.
func (r *Replica) provenVisible(ctx context.Context, leader string) (visible uint64, sent time.Time, lease bool, err error) {
	voters, at := r.Group().Voters()
	members := r.Group().Members() // others, if they changed in between
	sent = r.Clock.Base.Now()
	others := r.askTerms(ctx, voters, leader)
	s, _, err := r.Host.Rounds.ask(ctx, leader, r.ID, r.wantsLease(sent))
	if errors.Is(err, errSilent) {
		return 0, sent, false, err
	}
	if err != nil {
		return 0, sent, false, ErrNotLeader
	}
	if err := s.Verdict.err(); err != nil {
		return 0, sent, false, err
	}
	same := members.Committed && members.Index == at && at == s.configuration && slices.Contains(voters, raft.ServerID(leader))
	if same && others.confirm(ctx, r.Group().Term(), s.Term) {
		return s.Visible, sent, s.lease, nil
	}
	visible, err = r.Shard.askProof(ctx, leader)
	return visible, sent, false, err
}

// termVotes are the answers of voters to the question which term they are in.
type termVotes struct {
	needed  int  // beside the leader
	self    bool // this node votes
	asked   int
	answers chan uint64
}

// askTerms asks the other voters for their term, if the leader and this node are not a
// majority.
func (r *Replica) askTerms(ctx context.Context, voters []raft.ServerID, leader string) *termVotes {
	v := &termVotes{needed: len(voters) / 2}
	for _, id := range voters {
		v.self = v.self || string(id) == r.Server
	}
	if len(voters) == 0 || v.needed == 0 || v.needed == 1 && v.self {
		return v
	}
	v.answers = make(chan uint64, len(voters))
	for _, id := range voters {
		if string(id) == r.Server || string(id) == leader {
			continue
		}
		v.asked++
		go func() {
			term, err := r.Host.Peers.CurrentTerm(ctx, uint32(r.ID), string(id), "")
			if err != nil {
				term = 0
			}
			v.answers <- term
		}()
	}
	return v
}

// confirm reports whether a majority is in the term that the leader said. own is this
// node's term, looked up after the question was sent.
func (v *termVotes) confirm(ctx context.Context, own, term uint64) bool {
	needed := v.needed
	if v.self && own == term {
		needed--
	}
	for range v.asked {
		if needed <= 0 {
			return true
		}
		select {
		case said := <-v.answers:
			if said == term {
				needed--
			}
		case <-ctx.Done():
			return false
		}
	}
	return needed <= 0
}

// askProof asks the leader for its visible index behind a proof of its own.
func (s *Shard) askProof(ctx context.Context, leader string) (uint64, error) {
	answer, err := s.Host.Peers.Call(ctx, leader, CallProve, binary.AppendUvarint(nil, uint64(s.ID)))
	if err != nil || len(answer) == 0 {
		return 0, ErrNotLeader // it may have died: asking again, maybe another, is harmless
	}
	if err := s.Judge(answer); err != nil {
		return 0, err
	}
	visible, n := binary.Uvarint(answer[1:])
	if n <= 0 {
		return 0, ErrPeerCodec
	}
	return visible, nil
}

// Judge turns the verdict that an answer begins with into an error. One that does not
// lead says who does, if it knows.
func (s *Shard) Judge(answer []byte) error {
	err := Verdict(answer[0]).err()
	if errors.Is(err, ErrNotLeader) {
		s.Tell(string(answer[1:]))
	}
	return err
}

// PullEvery is how often a node asks the leaders elsewhere what is visible, so that
// it can say how old its answers are.
const PullEvery = 250 * time.Millisecond

// Pull has the shard's leader asked what is visible, beside the caller, unless that is under way.
func (r *Replica) Pull() {
	if r.Pulling.Load() || !r.Pulling.CompareAndSwap(false, true) { // every leased read calls during a renewal: a load is cheaper
		return
	}
	begun := r.Host.Run(func() {
		defer r.Pulling.Store(false)
		for again := true; again; {
			began := r.Clock.Base.Now()
			// After a failure the leader is asked again in a moment; until then the age grows.
			again = r.Refresh(r.Ctx) == nil && r.Lease.awaitRenewal(r, began)
		}
	})
	if !begun {
		r.Pulling.Store(false)
	}
}

// Refresh asks the shard's leader once what is visible. The leader itself proves that it
// leads, so that it too can say how old its answers are, and goes on saying so for a while
// when it is cut off: one message a node for all shards.
func (r *Replica) Refresh(ctx context.Context) error {
	if r.Established() {
		asked := r.Clock.Base.Now()
		ctx, cancel := context.WithTimeout(ctx, LeaderPatience)
		defer cancel()
		_, err := r.proveAnew(ctx)
		if err == nil {
			r.Freshened(asked)
		}
		return err
	}
	leader := r.Shard.Leader()
	if leader == "" || leader == r.Server {
		return ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderPatience)
	defer cancel()
	return errors.Join(r.catchUp(ctx, leader), r.meet(ctx, leader))
}

// AnswerProve proves for another node that this one leads, and says what it shows.
func (s *Shard) AnswerProve(ctx context.Context) ([]byte, error) {
	r := s.Leads()
	if r == nil {
		return s.NotLeading(), nil
	}
	if _, err := r.ProveHere(ctx); err != nil {
		if errors.Is(err, ErrNotLeader) {
			return s.NotLeading(), nil
		}
		return SayVerdict(nil, err)
	}
	return SayVerdict(binary.AppendUvarint(nil, r.Visible.Load()), nil)
}
