package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/stamps"
	"vertebra/consensus/pacing"
)

func olderThan(node string) error {
	return fmt.Errorf("%w: it is older than %s has seen it", base.ErrReverted, node)
}

// cloneError means that the directory is an older copy of a node that is running. Like a removed node, it can never start.
type cloneError struct{ witness string }

func (e cloneError) Error() string {
	return "cluster: this data directory is a clone of a node that " + e.witness + " has seen running, so it can never " +
		"start: delete it, and restore a backup to make a test cluster"
}

func (cloneError) Is(target error) bool {
	return target == base.ErrRemoved || target == base.ErrDuplicateNode
}

const (
	// witnessTimeout is how long a starting node waits if its peers neither accept nor refuse a connection.
	witnessTimeout = time.Second
	// quietRounds is the number of successive rounds of questions, a second apart, in which no peer may have a sign of
	// the original before a directory is replaced. It allows for a healed link to connect.
	quietRounds = 5
	// signsOfLife is how often one peer's stamp of this server must change to prove that an original runs. One change may
	// be the last stamp of the process that ran before the rollback.
	signsOfLife = 2
)

// checkDirectory asks the peers that the directory remembers whether they have seen it later. It must precede the opening
// of any replica. It returns nil unless the first response says so; see [inquiry]. Otherwise it waits for one of these ends:
//
//   - A peer's stamp of this server still advances, so the directory is a clone. It bars itself for good. If it rejoined
//     empty instead, it would supersede its original at that one's next restart.
//   - The peers have leaders without this server, and so can admit a new incarnation. The directory is then set aside.
//     Until then a recovery may need it.
func (s *startup) checkDirectory(ctx context.Context) error {
	w := s.witness
	if s.config.Network != nil {
		w.inquire(ctx)
	}
	w.mu.Lock()
	witness, cloned := w.state.OlderThan, w.state.Cloned
	w.started = witness == ""
	w.mu.Unlock()
	switch {
	case witness == "":
		return nil
	case cloned:
		return cloneError{witness}
	}
	if err := w.save(); err != nil {
		return err
	}
	s.host.Log.Error("the data directory was reverted or cloned, so this node cannot use its identity", "seen_later_by", witness)
	defer s.reportWaiting(func() string {
		return "its data directory is older than " + witness + " has seen it, so it can only rejoin as a new node: " +
			"start the other nodes, or recover the cluster if a majority is lost"
	})()
	sawOriginal, err := w.watchOriginal(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", olderThan(witness), err)
	}
	if sawOriginal == "" {
		return errors.Join(olderThan(witness), s.config.SetAside("it is older than "+witness+" has seen it"))
	}
	w.mu.Lock()
	w.state.OlderThan, w.state.Cloned, w.unsaved = sawOriginal, true, true
	w.mu.Unlock()
	return errors.Join(cloneError{sawOriginal}, w.save())
}

// askPeers shakes hands with the peers that the directory remembers, and calls done after each attempt. checkNote
// receives their responses.
func (w *witness) askPeers(ctx context.Context, done func(server string)) {
	w.mu.Lock()
	addresses := w.addresses()
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for server, address := range addresses {
		asking.Go(func() {
			_ = w.peers.Transport.Connect(ctx, raft.ServerID(server), address) // a peer that is down is no witness
			done(server)
		})
	}
	asking.Wait()
}

// watchOriginal questions the peers until one has seen this server's stamp advance, and returns that node. It returns ""
// once the cluster can replace this server.
func (w *witness) watchOriginal(ctx context.Context) (witness string, err error) {
	held, changes := map[string]stamps.Stamp{}, map[string]int{}
	for quiet := 0; quiet < quietRounds; {
		began := w.host.Clock.Base.Now()
		w.askPeers(ctx, func(string) {})
		if !pacing.SleepOn(ctx, w.host.Clock.Base, stampEvery) {
			return "", ctx.Err()
		}
		w.mu.Lock()
		heard := maps.Clone(w.disputes)
		w.mu.Unlock()
		replaceable, changed := false, false
		for server, d := range heard {
			credible := d.verdict == stamps.SelfIsOlder || d.verdict == stamps.Agreed
			if !credible || d.last.Before(began) {
				continue
			}
			if before, known := held[server]; known && before != d.testimony.Held {
				changes[server]++
				changed = true
			}
			if changes[server] >= signsOfLife {
				return d.node, nil
			}
			held[server] = d.testimony.Held
			replaceable = replaceable || d.testimony.Replaceable
		}
		quiet++
		if changed || !replaceable {
			quiet = 0
		}
	}
	return "", nil
}
