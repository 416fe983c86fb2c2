package main

import (
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

const lease = 7

var errTimeout = errors.New("deadline exceeded")

// A script writes a history of one client and one watcher, about the key "key".
type script struct {
	client, stale *model.AppendableHistory
	watcher       model.WatchOperation
	now           time.Duration
	revision      int64
	current       *mvccpb.KeyValue
}

// newScript returns a history that passes: enough traffic for one round, and a stale serializable read.
func newScript() *script {
	ids := identity.NewIDProvider()
	s := &script{client: model.NewAppendableHistory(ids), stale: model.NewAppendableHistory(ids), revision: 1}
	s.watcher.Request = model.WatchRequest{Revision: 2, WithPrefix: true}
	s.read(s.client)
	empty := *s
	s.client.AppendLeaseGrant(s.tick(), s.tick(), &clientv3.LeaseGrantResponse{ResponseHeader: s.header(), ID: lease}, nil)
	for i := range minimumPerRound {
		s.put(strconv.Itoa(i), 0, nil)
		s.read(s.client)
	}
	empty.now = s.now
	empty.read(s.stale)
	return s
}

func (s *script) tick() time.Duration {
	s.now += time.Millisecond
	return s.now
}

func (s *script) header() *etcdserverpb.ResponseHeader {
	return &etcdserverpb.ResponseHeader{Revision: s.revision}
}

func (s *script) keys() []*mvccpb.KeyValue {
	if s.current == nil {
		return nil
	}
	return []*mvccpb.KeyValue{s.current}
}

func (s *script) read(into *model.AppendableHistory) {
	response := &clientv3.GetResponse{Header: s.header(), Kvs: s.keys(), Count: int64(len(s.keys()))}
	into.AppendRange("key", "", 0, 0, false, s.tick(), s.tick(), response, nil)
}

// commit is what etcd does. An empty value deletes the key.
func (s *script) commit(value string, lease int64) {
	s.revision++
	event := model.PersistedEvent{Event: model.Event{Type: model.DeleteOperation, Key: "key"}, Revision: s.revision}
	version := s.current.GetVersion() + 1
	s.current = nil
	if value != "" {
		event.Type, event.Value, event.IsCreate = model.PutOperation, model.ToValueOrHash(value), version == 1
		s.current = &mvccpb.KeyValue{Key: []byte("key"), Value: []byte(value), ModRevision: s.revision, Version: version, Lease: lease}
	}
	response := model.WatchResponse{Events: []model.WatchEvent{{PersistedEvent: event}}, Revision: s.revision, Time: s.tick()}
	s.watcher.Responses = append(s.watcher.Responses, response)
}

func (s *script) put(value string, lease int64, err error) {
	call := s.tick()
	s.commit(value, lease)
	s.client.AppendPutWithLease("key", value, lease, call, s.tick(), &clientv3.PutResponse{Header: s.header()}, err)
}

func (s *script) unansweredDelete() {
	s.client.AppendDelete("key", s.tick(), s.tick(), nil, errTimeout)
}

func (s *script) unansweredRevoke() {
	s.client.AppendLeaseRevoke(lease, s.tick(), s.tick(), nil, errTimeout)
}

func (s *script) history() history {
	return history{
		steps:             []step{{name: "all", rounds: 1}},
		reports:           []report.ClientReport{{KeyValue: s.client.Operations(), Watch: []model.WatchOperation{s.watcher}}},
		serializableReads: []report.ClientReport{{KeyValue: s.stale.Operations()}},
	}
}

func expectError(t *testing.T, err error, words string) {
	t.Helper()
	if (err == nil) != (words == "") || (err != nil && !strings.Contains(err.Error(), words)) {
		t.Errorf("expected an error with %q (none if that is empty), but got: %v", words, err)
	}
}

func TestOnlyCorrectHistoriesPass(t *testing.T) {
	cases := []struct {
		name, words string
		play        func(*script)
	}{
		{"an unanswered put is committed", "", func(s *script) { s.put("a", 0, errTimeout) }},
		{"an unanswered put is lost", "", func(s *script) { s.client.AppendPut("key", "a", s.tick(), s.tick(), nil, errTimeout) }},
		{"one of two unanswered deletes is committed", "", func(s *script) {
			s.unansweredDelete()
			s.read(s.client)
			s.unansweredDelete()
			s.commit("", 0)
		}},
		{"a lease outlives its unanswered revocation", "", func(s *script) {
			s.put("a", lease, nil)
			s.unansweredRevoke()
			s.unansweredDelete()
			s.commit("", 0)
			s.put("b", lease, nil)
		}},
		{"a revocation finds its key already deleted", "", func(s *script) {
			s.put("a", lease, nil)
			s.unansweredDelete()
			s.commit("", 0)
			s.read(s.client)
			s.client.AppendLeaseRevoke(lease, s.tick(), s.tick(), &clientv3.LeaseRevokeResponse{Header: s.header()}, nil)
			s.watcher.Responses[len(s.watcher.Responses)-1].Time = s.tick()
		}},
		{"a read is stale", "linearization", func(s *script) {
			before := *s
			s.put("a", 0, nil)
			before.now = s.now
			before.read(s.client)
			s.now = before.now
		}},
		{"an acknowledged write is lost", "acknowledged write", func(s *script) {
			response := &clientv3.PutResponse{Header: &etcdserverpb.ResponseHeader{Revision: s.revision + 1}}
			s.client.AppendPut("key", "a", s.tick(), s.tick(), response, nil)
			s.put("b", 0, nil)
		}},
		{"a write is applied twice", "applied twice", func(s *script) { s.put("a", 0, errTimeout); s.commit("a", 0) }},
		{"a key disappears", "no client has asked", func(s *script) { s.unansweredRevoke(); s.commit("", 0) }},
		{"the watchers miss a revision", "no watcher has received revision", func(s *script) {
			s.watcher.Responses = slices.Delete(s.watcher.Responses, 2, 3)
		}},
		{"a watcher gets events out of order", "watch: ", func(s *script) { slices.Reverse(s.watcher.Responses) }},
		{"a read of an old revision is wrong", "serializable: ", func(s *script) {
			s.client.AppendRange("key", "", 2, 0, false, s.tick(), s.tick(), &clientv3.GetResponse{Header: s.header()}, nil)
		}},
		{"no serializable read is stale", "proves nothing", func(s *script) { s.stale.History = model.History{} }},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newScript()
			c.play(s)
			s.read(s.client)
			_, _, err := check(s.history())
			expectError(t, err, c.words)
		})
	}
}

// Two puts and two reads overlap at random. Each read claims one of the three revisions.
func TestNarrowingChangesNoVerdict(t *testing.T) {
	log.SetOutput(io.Discard)
	defer log.SetOutput(os.Stderr)
	random := rand.New(rand.NewPCG(1, 2))
	verdicts := map[validate.ResultStatus]int{}
	for range 2000 {
		ids := identity.NewIDProvider()
		var reports []report.ClientReport
		add := func(revision int64, call time.Duration, isPut bool) {
			h, end := model.NewAppendableHistory(ids), call+time.Duration(1+random.IntN(8))*time.Millisecond
			header, value := &etcdserverpb.ResponseHeader{Revision: revision}, strconv.FormatInt(revision, 10)
			if isPut {
				h.AppendPut("key", value, call, end+time.Microsecond, &clientv3.PutResponse{Header: header}, nil)
			} else {
				h.AppendRange("other", "", 0, 0, false, call, end+time.Microsecond, &clientv3.GetResponse{Header: header}, nil)
			}
			reports = append(reports, report.ClientReport{KeyValue: h.Operations()})
		}
		someTime := func() time.Duration { return time.Duration(10+random.IntN(10)) * time.Millisecond }
		add(1, 1, false)
		for _, revision := range []int64{2, 3} {
			add(revision, someTime(), true)
			add(1+random.Int64N(3), someTime(), false)
		}
		want := validateWithinLimits(reports, nil).Linearization.Status
		if got := validateWithinLimits(narrowed(reports), nil).Linearization.Status; got != want {
			t.Fatalf("%q became %q for %+v", want, got, reports)
		}
		verdicts[want]++
	}
	if verdicts[validate.Success] < 100 || verdicts[validate.Failure] < 100 {
		t.Errorf("the cases are one-sided: %v", verdicts)
	}
}

func TestAStepWithoutTrafficFails(t *testing.T) {
	s := newScript()
	h := s.history()
	h.steps = append(h.steps, step{name: "idle", start: s.tick(), rounds: 1})
	_, _, err := check(h)
	expectError(t, err, `too little traffic in the step "idle"`)
}

func TestAValidationThatTimesOutOrIsSkippedFails(t *testing.T) {
	success := validate.Result{Status: validate.Success}
	result := validate.RobustnessResult{Assumptions: success, Watch: success, Serializable: success}
	for status, words := range map[validate.ResultStatus]string{
		validate.Success: "", validate.Timeout: "Timeout", validate.DeadlineExceeded: "Deadline", validate.Unknown: "skipped",
	} {
		result.Linearization.Status = status
		expectError(t, passed(result), words)
	}
}

func TestEachDifferenceOfARestoreCounts(t *testing.T) {
	s := newScript()
	s.put("a", lease, nil)
	replay, _, err := check(s.history())
	if err != nil {
		t.Fatal(err)
	}
	expectError(t, compareKeys(replay, s.revision, s.keys()), "")
	expectError(t, compareKeys(replay, s.revision-1, s.keys()), "differs")
	expectError(t, compareKeys(replay, s.revision, nil), "differs")
	expectError(t, compareKeys(replay, s.revision, append(s.keys(), &mvccpb.KeyValue{Key: []byte("more")})), "differs")
	for _, change := range []func(*mvccpb.KeyValue){
		func(kv *mvccpb.KeyValue) { kv.Value = []byte("b") },
		func(kv *mvccpb.KeyValue) { kv.ModRevision++ },
		func(kv *mvccpb.KeyValue) { kv.Version++ },
		func(kv *mvccpb.KeyValue) { kv.Lease = 0 },
	} {
		kv := &mvccpb.KeyValue{Key: []byte("key"), Value: []byte("a"), ModRevision: s.revision, Version: s.current.Version, Lease: lease}
		expectError(t, compareKeys(replay, s.revision, []*mvccpb.KeyValue{kv}), "")
		change(kv)
		expectError(t, compareKeys(replay, s.revision, []*mvccpb.KeyValue{kv}), "differs")
	}
}
