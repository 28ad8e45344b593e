package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestOperationsThatWaitFormTheNextBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sizes batchSizes
		var sent []int
		release := make(chan struct{})
		b := newBatcher(t.Context(), &sizes, func(_ context.Context, batch []*operation) error {
			sent = append(sent, len(batch))
			<-release
			for i, o := range batch {
				o.value = []byte(o.key)
				if i > 0 && batch[i-1].key > o.key {
					t.Error("the batch is not sorted")
				}
			}
			return nil
		})
		defer b.close()
		var clients sync.WaitGroup
		for i := range batchOperations + 1 {
			clients.Go(func() {
				if value, err := b.read(t.Context(), fmt.Sprint(i)); string(value) != fmt.Sprint(i) || err != nil {
					t.Errorf("key %d has the value %q, error %v", i, value, err)
				}
			})
			synctest.Wait()
		}
		close(release)
		clients.Wait()
		if mean := sizes.takeMeanBatch(); !slices.Equal(sent, []int{1, batchOperations}) || mean != 64.5 || sizes.takeMeanBatch() != 0 {
			t.Errorf("batches of %v, with a mean of %v", sent, mean)
		}
	})
}

func TestBatchErrorReachesItsClient(t *testing.T) {
	b := newBatcher(t.Context(), &batchSizes{}, func(context.Context, []*operation) error { return errAbsent })
	defer b.close()
	if err := b.write(t.Context(), "a", nil); !errors.Is(err, errAbsent) {
		t.Errorf("error %v", err)
	}
}

// recordingKV records the operations of transactions, and returns each key as its value.
type recordingKV struct {
	clientv3.KV
	ops []string
}

type recordingTxn struct {
	clientv3.Txn
	kv       *recordingKV
	response clientv3.TxnResponse
}

func (kv *recordingKV) Txn(context.Context) clientv3.Txn { return &recordingTxn{kv: kv} }

func (x *recordingTxn) Then(ops ...clientv3.Op) clientv3.Txn {
	for _, op := range ops {
		x.kv.ops = append(x.kv.ops, fmt.Sprintf("%s=%s", op.KeyBytes(), op.ValueBytes()))
		found := &etcdserverpb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: op.KeyBytes()}}}
		x.response.Responses = append(x.response.Responses,
			&etcdserverpb.ResponseOp{Response: &etcdserverpb.ResponseOp_ResponseRange{ResponseRange: found}})
	}
	return x
}

func (x *recordingTxn) Commit() (*clientv3.TxnResponse, error) { return &x.response, nil }

func TestEtcdTransactions(t *testing.T) {
	var member, leader recordingKV
	c := etcdClient{&member, &leader}
	put := func(key, value string) *operation { return &operation{key: key, write: true, value: []byte(value)} }
	reads := []*operation{{key: "a"}, {key: "b"}}
	writes := []*operation{put("a", "1"), put("b", "2"), put("b", "3")}
	if err := errors.Join(c.transact(t.Context(), reads), c.transact(t.Context(), writes)); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(member.ops, []string{"a=", "b="}) || !slices.Equal(leader.ops, []string{"a=1", "b=3"}) {
		t.Errorf("the member received %q, and the leader %q", member.ops, leader.ops)
	}
	if string(reads[0].value) != "a" || string(reads[1].value) != "b" {
		t.Errorf("read %q and %q", reads[0].value, reads[1].value)
	}
}
