package control

import (
	"context"
	"fmt"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// transactor is the part of [requests.Router] that runs transactions on the control group.
type transactor interface {
	Update(context.Context, record.Subject, record.RequestID, base.TxnFunc) (base.TxnResult, error)
	// AwaitControl waits until the directory reflects every acknowledged write.
	AwaitControl(context.Context) error
}

// recordStore adds typed updates of the control group's records to a transactor.
type recordStore struct{ transactor }

// repeatable returns a store whose transactions run again if their outcome is unknown. A second run must be harmless. An
// operator's change can move the control group's leader, and so interrupt its own commit or the next.
func (r recordStore) repeatable() recordStore { return recordStore{repeater(r)} }

// repeater is a transactor that marks its mutations as repeatable.
type repeater struct{ transactor }

func (r repeater) Update(
	ctx context.Context, subject record.Subject, request record.RequestID, run base.TxnFunc,
) (base.TxnResult, error) {
	return r.transactor.Update(ctx, subject, request, func(v record.Reader) (record.Mutation, error) {
		m, err := run(v)
		m.Repeatable = true
		return m, err
	})
}

// set updates a control group record in a transaction. change may be called more than once, and returns nil to
// leave the record unchanged.
func (r recordStore) set(ctx context.Context, key record.Key, change func(old []byte) ([]byte, error)) error {
	_, err := r.Update(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		err = changeRecord(&m, v, key, change)
		return m, err
	})
	return err
}

// changeRecord adds a conditional update of one record to m. change is as for set.
func changeRecord(m *record.Mutation, v record.Reader, key record.Key, change func(old []byte) ([]byte, error)) error {
	old, _, err := v.Get(key)
	if err != nil {
		return err
	}
	body, err := change(old.Body)
	if err != nil || body == nil {
		return err
	}
	m.Reads = append(m.Reads, record.Read{Key: key, Version: old.Version})
	m.Writes = append(m.Writes, record.Write{Key: key, Version: old.Version + 1, Body: body})
	return nil
}

// setPlacement changes the placement in the control group.
func (r recordStore) setPlacement(
	ctx context.Context, change func(placement.Placement) (placement.Placement, bool),
) (changed bool, err error) {
	err = r.set(ctx, placementKey(), func(old []byte) ([]byte, error) {
		now, err := placementIn(old)
		if err != nil {
			return nil, err
		}
		next, differs := change(now)
		changed = differs
		if !differs {
			return nil, nil
		}
		next.Version = now.Version + 1
		return placement.EncodePlacement(next)
	})
	return changed, err
}

// placementIn decodes the placement record. The record is briefly missing in a new cluster, which is reported as a
// retryable error.
func placementIn(body []byte) (placement.Placement, error) {
	if body == nil {
		return placement.Placement{}, fmt.Errorf("%w: the cluster has only just formed", base.ErrUnavailable)
	}
	return placement.DecodePlacement(body)
}

// setNode changes a node's record in the control group.
func (r recordStore) setNode(
	ctx context.Context, id string, change func(placement.Node) (placement.Node, error),
) error {
	return r.set(ctx, nodeKey(id), nodeChange(id, change))
}

// nodeChange adapts an update of a node to an update of its encoded record.
func nodeChange(id string, change func(placement.Node) (placement.Node, error)) func(old []byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, fmt.Errorf("%w: %s", base.ErrNoSuchNode, id)
		}
		was, err := placement.DecodeNode(old)
		if err != nil {
			return nil, err
		}
		next, err := change(was)
		if err != nil || next == was {
			return nil, err
		}
		return placement.EncodeNode(next)
	}
}
