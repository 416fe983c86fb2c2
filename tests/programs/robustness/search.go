package main

import (
	"cmp"
	"log"
	"runtime"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// The limits of one validation. Six minutes of traffic need some seconds, and less than a quarter of this memory.
const (
	timeLimit   = 2 * time.Minute
	memoryLimit = 3 << 30
)

// validateWithinLimits runs etcd's checker. Beyond a limit, the status is Timeout or DeadlineExceeded.
func validateWithinLimits(reports []report.ClientReport, persisted []model.EtcdRequest) validate.RobustnessResult {
	done := make(chan struct{})
	defer close(done)
	go func() {
		for memory := (runtime.MemStats{}); memory.HeapAlloc < memoryLimit; runtime.ReadMemStats(&memory) {
			select {
			case <-done:
				return
			case <-time.After(250 * time.Millisecond):
			}
		}
		say("the checker is stopped, because it needs more than %d GiB", memoryLimit>>30)
		model.LinearizationDeadlineTripped.Store(1)
	}()
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message", EncodeDuration: zapcore.StringDurationEncoder})
	logger := zap.New(zapcore.NewCore(encoder, zapcore.AddSync(log.Writer()), zap.InfoLevel))
	return validate.ValidateAndReturnVisualize(logger, validate.Config{}, reports, persisted, timeLimit)
}

// narrowed lets each answered request start only after those with lower revisions have started.
//
// The checker tries requests in the order of their start, and keeps every dead end in memory. This spares it nearly all
// of them. It hides no fault, because an order that fits the shorter intervals also fits the real ones. It invents
// none, because every linearization is sorted by revision.
func narrowed(reports []report.ClientReport) []report.ClientReport {
	reports = slices.Clone(reports)
	var answered []*porcupine.Operation
	for i := range reports {
		operations := slices.Clone(reports[i].KeyValue)
		reports[i].KeyValue = operations
		for j := range operations {
			if isAnswered(operations[j]) {
				answered = append(answered, &operations[j])
			}
		}
	}
	revisionOf := func(op *porcupine.Operation) int64 {
		response := responseOf(*op)
		return max(response.Revision, response.PersistedRevision)
	}
	slices.SortFunc(answered, func(a, b *porcupine.Operation) int { return cmp.Compare(revisionOf(a), revisionOf(b)) })
	var revision, earliest, latestStart int64
	for _, op := range answered {
		if revisionOf(op) != revision {
			revision, earliest = revisionOf(op), latestStart+1
		}
		// Otherwise the history is not linearizable, which is for the checker to report.
		if earliest < op.Return {
			op.Call = max(op.Call, earliest)
		}
		latestStart = max(latestStart, op.Call)
	}
	return reports
}
