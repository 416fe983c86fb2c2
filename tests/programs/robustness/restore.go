package main

import (
	"context"
	"fmt"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.uber.org/zap"
)

// All that the model knows about a key.
type keyState struct {
	model.ValueRevision
	Lease int64
}

func compareRestore(replay *model.EtcdReplay, revision int64, address string) error {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	all, err := c.Get(ctx, "", clientv3.WithPrefix())
	if err != nil {
		return fmt.Errorf("reading the restored keys from %s: %w", address, err)
	}
	if err := compareKeys(replay, revision, all.Kvs); err != nil {
		return err
	}
	say("the restore of revision %d has the model's %d keys", revision, len(all.Kvs))
	return nil
}

func compareKeys(replay *model.EtcdReplay, revision int64, restored []*mvccpb.KeyValue) error {
	if revision < 1 {
		return fmt.Errorf("invalid revision %d; the first one is 1", revision)
	}
	state, err := replay.StateForRevision(revision)
	if err != nil {
		return err
	}
	want, got := map[string]keyState{}, map[string]keyState{}
	keys, values, leases := state.KeysValueLeases()
	for i, key := range keys {
		want[key] = keyState{values[i], leases[i]}
	}
	for _, kv := range restored {
		value := model.ValueRevision{Value: model.ToValueOrHash(string(kv.Value)), ModRevision: kv.ModRevision, Version: kv.Version}
		got[string(kv.Key)] = keyState{value, kv.Lease}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("the restore of revision %d differs from the model (-model +restore):\n%s", revision, diff)
	}
	return nil
}
