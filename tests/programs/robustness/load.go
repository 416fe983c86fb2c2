package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// The traffic runs in rounds, because etcd's clients never change their endpoints. Each round also starts again with
// the same ten keys: every state of the model has room for all keys that were ever used.
const (
	roundLength = 3 * time.Second
	keyPrefix   = "key"
	// Each round opens with a burst. At an even rate, requests would rarely overlap.
	burst             = 100
	requestsPerSecond = 35
	// The checker's memory grows with the square of the requests. So a step that lasts longer gets only a trickle.
	fullRoundsPerStep = 30
	tricklePerSecond  = 5
	// The time limit for the first read, and for the last write and its event.
	patience = time.Minute
)

func init() {
	// etcd's 200 ms would fail many requests on two busy cores.
	traffic.RequestTimeout = 500 * time.Millisecond
	// Validating a watch costs a pass over all events, so there are fewer and longer ones.
	traffic.WatchTimeout = 1500 * time.Millisecond
}

type step struct {
	name   string
	start  time.Duration
	rounds int
}

type history struct {
	steps   []step
	reports []report.ClientReport
	// The same reads in two modes. Only one of these lists at a time is validated with the reports.
	linearizableReads, serializableReads []report.ClientReport
}

type load struct {
	members *memberFile
	ids     identity.Provider
	// Receives between two rounds. Closing it stops the traffic.
	nextStep chan string
	// Closed when no more rounds start. err says why, unless nextStep was closed.
	stopped chan struct{}
	err     error
	rounds  sync.WaitGroup

	mutex   sync.Mutex
	history history
	// The watchers have delivered every revision up to this one.
	watched int64
}

// startLoad records the first read, which shows the checker that etcd is empty. The traffic waits for the first step.
func startLoad(members *memberFile) (*load, error) {
	l := &load{
		members:  members,
		ids:      identity.NewIDProvider(),
		nextStep: make(chan string),
		stopped:  make(chan struct{}),
		watched:  1,
	}
	err := l.withClient(func(ctx context.Context, c *client.RecordingClient) error {
		first, err := c.Get(ctx, keyPrefix)
		if err == nil && first.Header.Revision != 1 {
			return fmt.Errorf("etcd is at revision %d, but the model needs an empty one", first.Header.Revision)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("the first read: %w", err)
	}
	go func() {
		defer close(l.stopped)
		l.err = l.run()
	}()
	return l, nil
}

// beginStep returns when the step's first round starts, so a fault that follows at once hits its burst.
func (l *load) beginStep(name string) error {
	select {
	case l.nextStep <- name:
		return nil
	case <-l.stopped:
		return l.err
	}
}

func (l *load) run() error {
	name, goesOn := <-l.nextStep
	for goesOn {
		say("step: %s", name)
		current := step{name: name, start: time.Since(began)}
		for isOver := false; !isOver; {
			limiter := rate.NewLimiter(requestsPerSecond, burst)
			if current.rounds >= fullRoundsPerStep {
				limiter = rate.NewLimiter(tricklePerSecond, 1)
			}
			if err := l.round(limiter); err != nil {
				return err
			}
			current.rounds++
			select {
			case name, goesOn = <-l.nextStep:
				isOver = true
			default:
			}
		}
		l.record(func(h *history) { h.steps = append(h.steps, current) })
	}
	return nil
}

// round returns when its time is up. Requests that are still open finish during the next round.
func (l *load) round(limiter *rate.Limiter) error {
	endpoints, err := l.members.endpoints()
	if err != nil {
		return err
	}
	clients := client.NewSet(l.ids, began)
	var running sync.WaitGroup
	round, end := context.WithTimeout(context.Background(), roundLength)
	defer l.rounds.Go(func() {
		running.Wait()
		reports := clients.Reports()
		l.record(func(h *history) { h.reports = append(h.reports, reports...) })
	})
	defer end()

	keys := traffic.NewKeyStore(10, keyPrefix)
	profile := traffic.KeyValue{MemberClientCount: 6, ClusterClientCount: 2}
	err = traffic.SimulateKeyValueTraffic(context.Background(), &running, &profile, endpoints, clients,
		traffic.EtcdPutDeleteLease, traffic.RunTrafficLoopParam{
			QPSLimiter:                         limiter,
			IDs:                                l.ids,
			LeaseIDStorage:                     identity.NewLeaseIDStorage(),
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(3),
			KeyStore:                           keys,
			Finish:                             round.Done(),
		})
	if err != nil {
		return err
	}
	// Watches start in the past or in the future, but never before the first revision.
	offsets := traffic.Range{Min: -min(100, l.lastWatched()-1), Max: 30}
	watches := traffic.Watch{MemberClientCount: 3, ClusterClientCount: 1, RevisionOffsetRange: offsets}
	err = traffic.SimulateWatchTraffic(context.Background(), &running, &watches, endpoints, clients,
		traffic.EtcdPutDeleteLease, traffic.RunWatchLoopParam{
			Config:     watches,
			QPSLimiter: limiter,
			KeyStore:   keys,
			Finish:     round.Done(),
			Logger:     zap.NewNop(),
		})
	if err != nil {
		return err
	}
	for _, endpoint := range endpoints {
		watcher, err := clients.NewClient([]string{endpoint})
		if err != nil {
			return err
		}
		running.Go(func() { l.watch(round, watcher, func() bool { return false }) })
		reader, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		running.Go(func() { l.readInBothModes(round, reader) })
	}
	<-round.Done()
	return nil
}

// watch continues where the watchers have stopped, so that the reports have the events of every revision.
func (l *load) watch(ctx context.Context, c *client.RecordingClient, isDone func() bool) {
	if isDone() {
		return
	}
	for response := range c.Watch(ctx, "", l.lastWatched()+1, true, false, true) {
		l.mutex.Lock()
		for _, event := range response.Events {
			l.watched = max(l.watched, event.Kv.ModRevision)
		}
		l.mutex.Unlock()
		if isDone() {
			return
		}
	}
}

// readInBothModes needs a plain client, because the recording one cannot read serializably.
func (l *load) readInBothModes(round context.Context, c *clientv3.Client) {
	defer c.Close()
	linearizable, serializable := model.NewAppendableHistory(l.ids), model.NewAppendableHistory(l.ids)
	read := func(into *model.AppendableHistory, options ...clientv3.OpOption) {
		ctx, cancel := context.WithTimeout(context.Background(), traffic.RequestTimeout)
		defer cancel()
		end := clientv3.GetPrefixRangeEnd(keyPrefix)
		call := time.Since(began)
		response, err := c.Get(ctx, keyPrefix, append(options, clientv3.WithRange(end))...)
		into.AppendRange(keyPrefix, end, 0, 0, false, call, time.Since(began), response, err)
	}
	for round.Err() == nil {
		select {
		case <-round.Done():
		case <-time.After(time.Second):
			read(linearizable)
			read(serializable, clientv3.WithSerializable())
		}
	}
	l.record(func(h *history) {
		h.linearizableReads = append(h.linearizableReads, report.ClientReport{KeyValue: linearizable.Operations()})
		h.serializableReads = append(h.serializableReads, report.ClientReport{KeyValue: serializable.Operations()})
	})
}

// finish stops the traffic, writes once more and watches up to that write. An unanswered write that no watcher has seen
// by then has had no effect on the history.
func (l *load) finish() (history, error) {
	close(l.nextStep)
	<-l.stopped
	l.rounds.Wait()
	if l.err != nil {
		return history{}, l.err
	}
	err := l.withClient(func(ctx context.Context, c *client.RecordingClient) error {
		for {
			attempt, cancel := context.WithTimeout(ctx, traffic.RequestTimeout)
			last, err := c.Put(attempt, "last", strconv.Itoa(l.ids.NewRequestID()))
			// A request that fails at once must not be repeated at once.
			<-attempt.Done()
			cancel()
			if err == nil {
				isSeen := func() bool { return l.lastWatched() >= last.Header.Revision }
				if l.watch(ctx, c, isSeen); !isSeen() {
					return fmt.Errorf("it has revision %d, but the watchers ended at %d", last.Header.Revision, l.lastWatched())
				}
				return nil
			}
			if ctx.Err() != nil {
				return err
			}
		}
	})
	if err != nil {
		return history{}, fmt.Errorf("the last write: %w", err)
	}
	return l.history, nil
}

// withClient records what use does with a client of all members.
func (l *load) withClient(use func(context.Context, *client.RecordingClient) error) error {
	endpoints, err := l.members.endpoints()
	if err != nil {
		return err
	}
	c, err := client.NewRecordingClient(endpoints, l.ids, began)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err = use(ctx, c)
	c.Close()
	l.record(func(h *history) { h.reports = append(h.reports, c.Report()) })
	return err
}

func (l *load) record(change func(*history)) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	change(&l.history)
}

func (l *load) lastWatched() int64 {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.watched
}
