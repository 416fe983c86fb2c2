package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

// The answered reads, answered writes and watch events that a step needs in an average round. A healthy cluster
// answers about eight times as many writes.
const minimumPerRound = 10

// The revisions that etcd returned to the clients during a step.
type revisions struct {
	Name  string `json:"name"`
	First int64  `json:"first"`
	Last  int64  `json:"last"`
}

// check returns the model's states if the history passes, and if it fails with serializable reads.
func check(h history) (*model.EtcdReplay, []revisions, error) {
	steps, tooLittle := measure(h)
	known, err := resolve(h.reports)
	if err != nil {
		return nil, nil, err
	}
	say("of the unanswered writes, %d were committed and %d were not", known.committed, known.dropped)

	reports := narrowed(slices.Concat(known.reports, h.linearizableReads))
	result := validateWithinLimits(reports, known.persisted)
	if err := errors.Join(passed(result), tooLittle); err != nil {
		return nil, nil, fmt.Errorf("%w%s", err, whereItEnds(result, reports))
	}

	say("with serializable reads in place of linearizable ones, the check must fail")
	reports = narrowed(slices.Concat(known.reports, h.serializableReads))
	result = validateWithinLimits(reports, known.persisted)
	if result.Linearization.Status != validate.Failure {
		return nil, nil, fmt.Errorf("the check proves nothing: with serializable reads its result is %q, not %q; "+
			"did the clients reach a member that was cut off?", result.Linearization.Status, validate.Failure)
	}
	say("it has failed, as it must%s", whereItEnds(result, reports))
	return model.NewReplay(known.persisted), steps, nil
}

// passed is stricter than the result's own Error, which accepts a validation that was skipped.
func passed(result validate.RobustnessResult) error {
	if err := result.Error(); err != nil {
		return err
	}
	for _, part := range []validate.Result{result.Assumptions, result.Linearization.Result, result.Watch, result.Serializable} {
		if part.Status != validate.Success {
			return errors.New("a validation was skipped, because no write was persisted")
		}
	}
	return nil
}

// measure logs the traffic of each step, and fails for those that had too little to prove anything.
func measure(h history) (steps []revisions, tooLittle error) {
	for i, s := range h.steps {
		end := time.Duration(math.MaxInt64)
		if i+1 < len(h.steps) {
			end = h.steps[i+1].start
		}
		isInStep := func(at time.Duration) bool { return s.start <= at && at < end }
		var reads, writes, unanswered, events int
		written := revisions{Name: s.name, First: math.MaxInt64}
		for _, r := range h.reports {
			for _, op := range r.KeyValue {
				switch {
				case !isInStep(time.Duration(op.Call)):
				case isAnswered(op) && isRead(op):
					reads++
				case isAnswered(op):
					writes++
					// A revision of 1 is the empty etcd, in which a write may have changed nothing.
					revision := max(2, responseOf(op).Revision)
					written.First, written.Last = min(written.First, revision), max(written.Last, revision)
				case !isRead(op):
					unanswered++
				}
			}
			for _, watch := range r.Watch {
				for _, response := range watch.Responses {
					if isInStep(response.Time) {
						events += len(response.Events)
					}
				}
			}
		}
		say("%s, from %.1f s: %d reads, %d writes, %d unanswered writes, %d watch events",
			s.name, s.start.Seconds(), reads, writes, unanswered, events)
		if needed := minimumPerRound * min(s.rounds, fullRoundsPerStep); min(reads, writes, events) < needed {
			tooLittle = errors.Join(tooLittle, fmt.Errorf(
				"too little traffic in the step %q: %d reads, %d writes and %d watch events, but %d of each are needed",
				s.name, reads, writes, events, needed))
		}
		steps = append(steps, written)
	}
	return steps, tooLittle
}

// whereItEnds describes the end of the longest linearization, and the first answer that does not fit into it. It is
// empty unless the history is not linearizable.
func whereItEnds(result validate.RobustnessResult, reports []report.ClientReport) (text string) {
	if result.Linearization.Status != validate.Failure {
		return ""
	}
	var longest []porcupine.Operation
	for _, partial := range slices.Concat(result.Linearization.Info.PartialLinearizationsOperations()...) {
		if len(partial) > len(longest) {
			longest = partial
		}
	}
	type id struct{ client, call int64 }
	fits := map[id]bool{}
	for _, op := range longest {
		fits[id{int64(op.ClientId), op.Call}] = true
	}
	for _, op := range longest[max(0, len(longest)-5):] {
		text += "\n  fits:         " + describe(op)
	}
	misfit := porcupine.Operation{Return: math.MaxInt64}
	for _, r := range reports {
		for _, op := range r.KeyValue {
			if isAnswered(op) && !fits[id{int64(op.ClientId), op.Call}] && op.Return < misfit.Return {
				misfit = op
			}
		}
	}
	if misfit.Input != nil {
		text += "\n  does not fit: " + describe(misfit)
	}
	return text
}

func describe(op porcupine.Operation) string {
	return fmt.Sprintf("%.3f to %.3f s, member %x: %s", time.Duration(op.Call).Seconds(), time.Duration(op.Return).Seconds(),
		uint64(responseOf(op).MemberID), model.NonDeterministicModel(nil).DescribeOperation(op.Input, op.Output))
}
