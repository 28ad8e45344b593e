package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/storage/record"
)

// barredKey returns the key of the list of servers and clusters that recoveries have excluded, newest first. Every node
// gossips the list. A node that finds itself on it marks its data directory and never starts from it again.

func barredKey() record.Key { return controlKey("barred") }

const (
	// maxBarred bounds the list.
	maxBarred = 24
	// BarredStableKey is the stable key that marks a barred data directory. Its value is the ID of the reporting node.
	BarredStableKey = "barred"
)

// bar adds names to the list.
func bar(m *record.Mutation, v record.Reader, names ...uint64) error {
	return changeRecord(m, v, barredKey(), func(old []byte) ([]byte, error) {
		var before []uint64
		if old != nil {
			if err := json.Unmarshal(old, &before); err != nil {
				return nil, err
			}
		}
		all := append(slices.Clone(names), slices.DeleteFunc(before, func(name uint64) bool { return slices.Contains(names, name) })...)
		return json.Marshal(all[:min(len(all), maxBarred)])
	})
}

// gossipBarred publishes the stored list through gossip.
func (s *startup) gossipBarred(body []byte) error {
	var names []uint64
	if err := json.Unmarshal(body, &names); err != nil {
		return err
	}
	if s.peers.Gossip != nil {
		s.peers.Gossip.SetBarred(names)
	}
	return nil
}

// stopBarred stops the node and persists the bar, so that it holds even if the node restarts while partitioned.
func (s *startup) stopBarred(by membership.Member) {
	s.fatal.report(errors.Join(barredBy(by.ID), s.host.Store.Log(0).SetStable(BarredStableKey, []byte(by.ID))))
}

func barredBy(node string) error {
	return fmt.Errorf("%w: %s says that the cluster was recovered without it", base.ErrRemoved, node)
}
