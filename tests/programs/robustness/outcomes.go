package main

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// etcd's test reads the members' Raft logs to learn which writes were committed. The operator deletes those logs with
// the members, so this file derives the same from the watchers' events.

type outcomes struct {
	// The clients' reports, in which each write has a known result.
	reports []report.ClientReport
	// The requests that lead from the empty etcd to the last revision.
	persisted []model.EtcdRequest
	// The unanswered writes that have made a revision, and those that have not.
	committed, dropped int
}

// A change is one revision, as the first watcher to receive it saw it.
type change struct {
	events []model.WatchEvent
	seenAt int64
}

type writes struct {
	// The traffic never uses a value twice.
	byValue map[model.ValueOrHash]porcupine.Operation
	// The requests that only delete: answered ones by their revision, and the others.
	answeredDeletes   map[int64][]porcupine.Operation
	unansweredDeletes []porcupine.Operation
	// The lease of each key at the revision that is being explained.
	leases map[string]int64
}

func requestOf(op porcupine.Operation) model.EtcdRequest {
	return op.Input.(model.EtcdRequest)
}

func responseOf(op porcupine.Operation) model.MaybeEtcdResponse {
	return op.Output.(model.MaybeEtcdResponse)
}

func isAnswered(op porcupine.Operation) bool {
	return responseOf(op).Error == ""
}

func isRead(op porcupine.Operation) bool {
	request := requestOf(op)
	return request.IsRead()
}

func putsOf(request model.EtcdRequest) (puts []model.PutOptions) {
	if request.Type == model.Txn {
		for _, operation := range request.Txn.AllOperations() {
			if operation.Type == model.PutOperation {
				puts = append(puts, operation.Put)
			}
		}
	}
	return puts
}

// resolve finds the request behind each revision. An unanswered one gets that revision as its result. The other
// unanswered requests have changed no key and are dropped: each would double the states that the checker searches.
func resolve(reports []report.ClientReport) (outcomes, error) {
	var result outcomes
	all := writes{
		byValue:         map[model.ValueOrHash]porcupine.Operation{},
		answeredDeletes: map[int64][]porcupine.Operation{},
		leases:          map[string]int64{},
	}
	for _, r := range reports {
		for _, op := range r.KeyValue {
			all.add(op)
			if !isAnswered(op) && !isRead(op) {
				result.dropped++
			}
			// No revision shows a grant. Clients use only leases whose grant was answered, so these can come first.
			if isAnswered(op) && requestOf(op).Type == model.LeaseGrant {
				result.persisted = append(result.persisted, requestOf(op))
			}
		}
		r.KeyValue = slices.DeleteFunc(slices.Clone(r.KeyValue), func(op porcupine.Operation) bool { return !isAnswered(op) })
		result.reports = append(result.reports, r)
	}

	changes, last := changesIn(reports)
	var committed report.ClientReport
	for revision := int64(2); revision <= last; revision++ {
		seen, ok := changes[revision]
		if !ok {
			return outcomes{}, fmt.Errorf("no watcher has received revision %d of %d", revision, last)
		}
		op, err := all.behind(revision, seen)
		if err != nil {
			return outcomes{}, fmt.Errorf("revision %d with the events %+v: %w", revision, seen.events, err)
		}
		result.persisted = append(result.persisted, requestOf(op))
		if !isAnswered(op) {
			op.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: revision}
			op.Return = seen.seenAt
			// The checker allows no overlap within a client, and real clients have no negative IDs.
			op.ClientId = -int(revision)
			committed.KeyValue = append(committed.KeyValue, op)
		}
	}
	// The checker does not compare answered writes with the persisted requests. behind has removed all that were seen.
	for _, op := range all.byValue {
		if response := responseOf(op); isAnswered(op) && !response.Txn.Failure {
			return outcomes{}, fmt.Errorf("no watcher has received the acknowledged write %s", describe(op))
		}
	}
	result.reports = append(result.reports, committed)
	result.committed = len(committed.KeyValue)
	result.dropped -= result.committed
	return result, nil
}

// changesIn also returns the highest revision. The checker later compares all watchers with these changes.
func changesIn(reports []report.ClientReport) (changes map[int64]change, last int64) {
	changes = map[int64]change{}
	for _, r := range reports {
		for _, watch := range r.Watch {
			for _, response := range watch.Responses {
				events := map[int64][]model.WatchEvent{}
				for _, event := range response.Events {
					events[event.Revision] = append(events[event.Revision], event)
				}
				for revision := range events {
					if known, ok := changes[revision]; !ok || int64(response.Time) < known.seenAt {
						changes[revision] = change{events: events[revision], seenAt: int64(response.Time)}
					}
					last = max(last, revision)
				}
			}
		}
	}
	return changes, last
}

func (w *writes) add(op porcupine.Operation) {
	request := requestOf(op)
	switch puts := putsOf(request); {
	case len(puts) > 0:
		w.byValue[puts[0].Value] = op
	case isRead(op) || request.Type == model.LeaseGrant:
	case isAnswered(op):
		revision := responseOf(op).Revision
		w.answeredDeletes[revision] = append(w.answeredDeletes[revision], op)
	default:
		w.unansweredDeletes = append(w.unansweredDeletes, op)
	}
}

// behind returns the request that has made this revision. Call it for each revision in order.
func (w *writes) behind(revision int64, seen change) (porcupine.Operation, error) {
	first := slices.IndexFunc(seen.events, func(event model.WatchEvent) bool { return event.Type == model.PutOperation })
	if first < 0 {
		return w.behindDeletes(revision, seen)
	}
	op, ok := w.byValue[seen.events[first].Value]
	if !ok {
		return op, fmt.Errorf("no client has sent this write, or it was applied twice")
	}
	delete(w.byValue, seen.events[first].Value)
	if isAnswered(op) && responseOf(op).Revision != revision {
		return op, fmt.Errorf("etcd returned another revision to its client: %s", describe(op))
	}
	for _, put := range putsOf(requestOf(op)) {
		w.leases[put.Key] = put.LeaseID
	}
	return op, nil
}

func (w *writes) behindDeletes(revision int64, seen change) (porcupine.Operation, error) {
	var candidates []porcupine.Operation
	for _, op := range slices.Concat(w.answeredDeletes[revision], w.unansweredDeletes) {
		if op.Call >= seen.seenAt || !w.wouldDelete(requestOf(op), seen.events) {
			continue
		}
		if txn := responseOf(op).Txn; txn == nil {
			// It is unanswered, or a revocation, whose answer does not say whether it has deleted anything.
			candidates = append(candidates, op)
		} else if txn.Results[0].Deleted > 0 {
			return op, nil
		}
	}
	if len(candidates) == 0 {
		return porcupine.Operation{}, fmt.Errorf("no client has asked for this deletion")
	}
	if len(candidates) == 1 && isAnswered(candidates[0]) {
		return candidates[0], nil
	}
	// Deletions have no unique value, so any candidate may be the one. This request stands for whichever it was.
	standIn := porcupine.Operation{Call: seen.seenAt, Output: model.MaybeEtcdResponse{Error: "unanswered"}}
	for _, op := range candidates {
		standIn.Call = min(standIn.Call, op.Call)
	}
	var txn model.TxnRequest
	for _, event := range seen.events {
		deletion := model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: event.Key}}
		txn.OperationsOnSuccess = append(txn.OperationsOnSuccess, deletion)
	}
	standIn.Input = model.EtcdRequest{Type: model.Txn, Txn: &txn}
	return standIn, nil
}

// wouldDelete takes a revocation, or the deletion of one key.
func (w *writes) wouldDelete(request model.EtcdRequest, events []model.WatchEvent) bool {
	if request.Type == model.LeaseRevoke {
		isOther := func(event model.WatchEvent) bool { return w.leases[event.Key] != request.LeaseRevoke.LeaseID }
		return !slices.ContainsFunc(events, isOther)
	}
	return len(events) == 1 && events[0].Key == request.Txn.OperationsOnSuccess[0].Delete.Key
}
