package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// Centres implements the operator commands for whole data centres and for maintenance windows.
// Its state is in the control group, so it is immutable and safe for concurrent use.
type Centres struct {
	records   recordStore
	directory *Directory
	now       func() time.Time
}

func newCentres(records recordStore, directory *Directory, now func() time.Time) *Centres {
	return &Centres{records: records, directory: directory, now: now}
}

// ChangeCentres adds, drains or removes a data centre, or sets the maintenance window. It uses one transaction, so it
// changes all nodes of the data centre or none. Repeating a change has no further effect, except to renew a window.
func (c *Centres) ChangeCentres(ctx context.Context, intent placement.Intent) error {
	if err := c.records.AwaitControl(ctx); err != nil { // the directory must list every node that has joined
		return err
	}
	records := c.records.repeatable()
	_, err := records.Update(ctx, settingsKey().Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		tx := &stateTxn{reader: v, stored: map[record.Key]record.Record{}}
		e, err := tx.load(*c.directory.Load())
		if err != nil {
			return record.Mutation{}, err
		}
		if err := e.changeCentres(intent, c.now()); err != nil {
			return record.Mutation{}, err
		}
		return tx.store(e)
	})
	return err
}

// stateTxn is a transaction that reads the placement, the settings and the nodes, and may change the last two.
type stateTxn struct {
	reader   record.Reader
	stored   map[record.Key]record.Record
	mutation record.Mutation
	err      error
}

// load replaces the cached records in e with the stored ones.
func (tx *stateTxn) load(e ClusterState) (*ClusterState, error) {
	e.Placement = readRecord(tx, placementKey(), placement.DecodePlacement)
	e.Settings = readRecord(tx, settingsKey(), placement.DecodeSettings)
	e.Nodes = slices.Clone(e.Nodes)
	for i, n := range e.Nodes {
		e.Nodes[i] = readRecord(tx, nodeKey(n.ID), placement.DecodeNode)
	}
	return &e, tx.err
}

// readRecord decodes a record and adds it to the read set. It does nothing after an error.
func readRecord[T any](tx *stateTxn, key record.Key, decode func([]byte) (T, error)) (value T) {
	if tx.err != nil {
		return value
	}
	stored, found, err := tx.reader.Get(key)
	switch {
	case err != nil:
		tx.err = err
	case !found:
		tx.err = fmt.Errorf("%w: the cluster is still forming", base.ErrUnavailable)
	default:
		tx.stored[key] = stored
		tx.mutation.Reads = append(tx.mutation.Reads, record.Read{Key: key, Version: stored.Version})
		value, tx.err = decode(stored.Body)
	}
	return value
}

// store returns the mutation that stores the changed records of e. The settings come first: the directory follows a
// mutation record by record, and must not show active nodes in a data centre that is about to become read-only.
func (tx *stateTxn) store(e *ClusterState) (record.Mutation, error) {
	write := func(key record.Key, body []byte, err error) {
		tx.err = errors.Join(tx.err, err)
		if old := tx.stored[key]; !bytes.Equal(old.Body, body) {
			tx.mutation.Writes = append(tx.mutation.Writes, record.Write{Key: key, Version: old.Version + 1, Body: body})
		}
	}
	body, err := placement.EncodeSettings(e.Settings)
	write(settingsKey(), body, err)
	for _, n := range e.Nodes {
		body, err := placement.EncodeNode(n)
		write(nodeKey(n.ID), body, err)
	}
	if tx.err != nil || len(tx.mutation.Writes) == 0 {
		return record.Mutation{}, tx.err
	}
	return tx.mutation, nil
}

// changeCentres applies a change to e. The caller must own e and e.Nodes, and discard both after an error.
func (e *ClusterState) changeCentres(intent placement.Intent, now time.Time) error {
	if intent.Verb == "maintenance" {
		return e.setWindow(intent.Window, now)
	}
	c := centre{state: e, name: intent.DataCentre, now: now}
	known := e.isReadOnly(c.name)
	for i, n := range e.Nodes {
		known = known || n.DataCentre == c.name
		if n.DataCentre == c.name && n.State != placement.Removed {
			c.members = append(c.members, &e.Nodes[i])
		}
	}
	switch {
	case intent.Verb == "remove" && known:
		return c.remove()
	case len(c.members) == 0:
		return refuse("the cluster has no node in that data centre")
	case intent.Verb == "add":
		return c.add(intent.ReadOnly)
	case intent.Verb == "drain":
		return c.drain()
	}
	return refuse("a data centre can be added, drained or removed")
}

func (e *ClusterState) setWindow(length time.Duration, now time.Time) error {
	switch {
	case length < 0 || length > placement.MaxWindow:
		return refuse("a maintenance window lasts up to %.0f hours, and can be renewed", placement.MaxWindow.Hours())
	case length == 0:
		e.Settings.MaintenanceUntil = time.Time{}
	default:
		e.Settings.MaintenanceUntil = now.Add(length).UTC()
	}
	return nil
}

func (e *ClusterState) isReadOnly(centre string) bool {
	return slices.Contains(e.Settings.ReadingCentres, centre)
}

// centre is a data centre that is being changed.
type centre struct {
	state *ClusterState
	name  string
	// members points to the nodes in state that are in the data centre and have not been removed.
	members []*placement.Node
	now     time.Time
}

// add activates the joining and draining nodes. A data centre can become read-only only while it is empty, so that a
// wrong name cannot take the votes from a working one.
func (c centre) add(readOnly bool) error {
	if readOnly && !c.state.isReadOnly(c.name) {
		if err := c.checkEmpty(); err != nil {
			return err
		}
		c.state.Settings.ReadingCentres = append(slices.Clone(c.state.Settings.ReadingCentres), c.name)
	}
	c.setStates(placement.Active, placement.Joining, placement.Draining)
	return nil
}

// drain drains all nodes. That includes lost ones, which would otherwise receive replicas on their return.
func (c centre) drain() error {
	if !slices.ContainsFunc(c.state.Nodes, func(n placement.Node) bool {
		return n.State == placement.Active && n.DataCentre != c.name && !c.state.isReadOnly(n.DataCentre)
	}) {
		return refuse("no active node outside %s can vote: add nodes first", c.name)
	}
	c.setStates(placement.Draining, placement.Joining, placement.Active, placement.Lost)
	return nil
}

// remove removes the nodes of an empty data centre, and forgets that it was read-only.
func (c centre) remove() error {
	if err := c.checkEmpty(); err != nil {
		return err
	}
	c.setStates(placement.Removed, placement.Joining, placement.Draining)
	s := &c.state.Settings
	s.ReadingCentres = slices.DeleteFunc(slices.Clone(s.ReadingCentres), func(name string) bool { return name == c.name })
	return nil
}

// checkEmpty returns an error unless every node is joining or fully drained.
func (c centre) checkEmpty() error {
	for _, n := range c.members {
		switch {
		case n.State != placement.Joining && n.State != placement.Draining:
			return refuse("node %s is %s: drain %s first", n.ID, n.State, c.name)
		case holdsReplicas(c.state.Placement, *n):
			return refuse("node %s still holds replicas: wait until %s is drained", n.ID, c.name)
		}
	}
	return nil
}

// setStates changes the state of the nodes that are in one of the states from.
func (c centre) setStates(to placement.State, from ...placement.State) {
	for _, n := range c.members {
		if slices.Contains(from, n.State) {
			n.State, n.Since = to, c.now
		}
	}
}
