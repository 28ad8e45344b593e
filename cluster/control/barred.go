package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"vertebra/cluster/membership"
	"vertebra/storage/record"
)

// The control group's record of what recoveries have barred is a list of membership's names, the newest first. Every node
// gossips it. A node that hears that it is barred notes that in its folder and never runs on it again.

func barredKey() record.Key { return controlKey("barred") }

const (
	// maxBarred bounds the list.
	maxBarred = 24
	// BarredNote is the stable value of a barred folder: the id of the node that said so.
	BarredNote = "barred"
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

// gossipBarred takes the record over.
func (g arrival) gossipBarred(body []byte) error {
	var names []uint64
	if err := json.Unmarshal(body, &names); err != nil {
		return err
	}
	if g.Connections.Gossip != nil {
		g.Connections.Gossip.SetBarred(names)
	}
	return nil
}

// heedBarred ends the node, and keeps it from starting again where it cannot hear the other.
func (g arrival) heedBarred(by membership.Member) {
	g.Fail(errors.Join(barredBy(by.ID), g.Store.Log(0).SetStable(BarredNote, []byte(by.ID))))
}

func barredBy(node string) error {
	return fmt.Errorf("%w: %s says that the cluster was recovered without it", ErrRemoved, node)
}
