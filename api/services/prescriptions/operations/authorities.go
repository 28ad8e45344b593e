package operations

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/services/prescriptions/message"
)

// checkReady rejects a prescriber's request if the node could trust no signature.
func (s *server) checkReady() error {
	err := s.signatures.CheckReady()
	if err != nil {
		s.wanted.Store(true)
	}
	return err
}

// adviseOnAuthorities returns the notes about the prescribers' CAs and CRLs.
func (s *server) adviseOnAuthorities(ctx context.Context) (notes []string, err error) {
	if !s.signatures.ChecksRevocation() {
		return nil, nil
	}
	if lacks := s.signatures.Lacks(); lacks != "" {
		return s.adviseOnFiles(ctx, lacks)
	}
	state := s.signatures.Authorities.Current()
	if state.Files().HasTrialCA() {
		notes = append(notes, "the prescribers' CA of a trial is trusted, so its card can prescribe; "+
			"remove it from the file of --prescribers-ca before the cluster has real patients")
	}
	for _, lacks := range s.unknown.stillLacking(state, s.env.Now()) {
		notes = append(notes, "some new prescriptions are rejected until you install "+lacks)
	}
	return notes, nil
}

// adviseOnFiles says that a node can accept no order, unless there is no sign that the cluster is used for prescribing.
func (s *server) adviseOnFiles(ctx context.Context, lacks string) ([]string, error) {
	if !s.wanted.Load() {
		wanted, err := s.hasPrescribers(ctx)
		if err != nil {
			return nil, err
		}
		if !wanted {
			return nil, nil
		}
	}
	return []string{"new prescriptions are rejected until you install " + lacks}, nil
}

// reportUnknown tells the operators about an order that was rejected because the node does not know its card.
func (s *server) reportUnknown(card message.UnknownCard) {
	if s.unknown.add(card, s.env.Now()) {
		s.env.Log.Warn("rejected a prescription whose card cannot be verified", "install", card.Lacks)
	}
}

// A sender can invent any number of CAs, so these bound the notes and the lines in the log.
const (
	maxUnknownCards = 8
	// minUnknownAge is the time for which a card keeps its place, and maxUnknownAge how long its note outlasts it.
	minUnknownAge = time.Minute
	maxUnknownAge = 24 * time.Hour
)

// unknownCards holds one recent card for each CA or CRL that the node lacks. It is safe for concurrent use, and its
// zero value is empty.
type unknownCards struct {
	mu sync.Mutex
	// byLack is keyed by the field Lacks.
	byLack map[string]unknownCard
}

type unknownCard struct {
	message.UnknownCard
	arrived time.Time
}

// add records a card, and reports whether it has recorded something new that the node lacks.
func (u *unknownCards) add(card message.UnknownCard, now time.Time) (isNew bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byLack == nil {
		u.byLack = map[string]unknownCard{}
	}
	_, isKnown := u.byLack[card.Lacks]
	if !isKnown && len(u.byLack) >= maxUnknownCards {
		byArrival := func(a, b unknownCard) int { return a.arrived.Compare(b.arrived) }
		oldest := slices.MinFunc(slices.Collect(maps.Values(u.byLack)), byArrival)
		if now.Sub(oldest.arrived) < minUnknownAge {
			return false
		}
		delete(u.byLack, oldest.Lacks)
	}
	u.byLack[card.Lacks] = unknownCard{card, now}
	return !isKnown
}

// stillLacking forgets the cards that are old or have become known, and returns what the others lack, in sorted order.
func (u *unknownCards) stillLacking(state *trust.State, now time.Time) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.byLack, func(lacks string, card unknownCard) bool {
		// Once its CA is installed, a card may lack a CRL instead, which its next order reports.
		verdict := state.Judge(card.Certificate, card.Signed, card.arrived)
		isSame := verdict.Status == trust.Unknown && strings.HasPrefix(lacks, verdict.Missing)
		return !isSame || now.Sub(card.arrived) > maxUnknownAge
	})
	return slices.Sorted(maps.Keys(u.byLack))
}
