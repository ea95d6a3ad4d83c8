package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/simnet"
)

// transactor is the application behind one transactional id. It processes numbered inputs: each becomes a transfer
// between the accounts of two ranges, and the same transaction commits the input's offset for the group named like the
// id. It also aborts, crashes, and is restarted while its previous instance still runs.
type transactor struct {
	*client
	id string
	// others waits for the previous instances.
	others    *sync.WaitGroup
	instances int

	// The rest belongs to one instance.
	session   *history.Producer
	producer  fsm.Producer
	implicit  bool
	sequences map[vtop.Range]int32
	// next is the first input that no committed transaction has processed.
	next int64
	// keys has the key of a committed record of each range.
	keys        map[vtop.Range]string
	coordinator vtop.NodeName
	connected   time.Time
	// endingHeld says that the network has held back a request to end the last transaction.
	endingHeld bool
	// firstGenerationOnly says that the client never changes to the second generation.
	firstGenerationOnly bool
}

// errCrashed ends an instance that has done nothing wrong.
var errCrashed = errors.New("the application crashed")

func (p *transactor) run(ctx context.Context) {
	p.keys = map[vtop.Range]string{}
	for ctx.Err() == nil {
		timeout := time.Duration(1500+p.rng.IntN(4000)) * time.Millisecond
		err := p.start(ctx, timeout)
		for err == nil {
			if p.rng.IntN(25) == 0 {
				p.leaveZombie(ctx)
				break
			}
			err = p.transact(ctx)
		}
		p.failed(ctx, err)
		if errors.Is(err, errCrashed) && p.rng.IntN(3) == 0 {
			_ = simnet.Sleep(ctx, timeout+time.Second) // the loop checks ctx
		}
	}
}

func (p *transactor) failed(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, errCrashed) {
		p.world.trace.note("%s: %v", p.name, err)
		p.session.Failed(err)
	}
}

// start begins an instance: it fences the earlier ones, and continues at the group's offset.
func (p *transactor) start(ctx context.Context, timeout time.Duration) error {
	kind := p.rng.IntN(4)
	p.implicit, p.firstGenerationOnly, p.sequences = kind == 0, kind == 1, map[vtop.Range]int32{}
	if err := p.retry(ctx, func() (err error) {
		p.session = p.world.history.Starting(p.id, timeout)
		p.producer, err = p.init(ctx, timeout)
		return err
	}); err != nil {
		return err
	}
	p.session.Started()
	return p.retry(ctx, func() (err error) {
		p.next, err = p.stableOffset(ctx)
		return err
	})
}

// leaveZombie lets a copy of the instance continue until it is fenced.
func (p *transactor) leaveZombie(ctx context.Context) {
	p.instances++
	zombie := *p
	zombie.client = newClient(p.world, fmt.Sprintf("%s-%d", p.id, p.instances))
	zombie.known, zombie.keys = maps.Clone(p.known), maps.Clone(p.keys)
	p.others.Go(func() {
		var err error
		for err == nil {
			err = zombie.transact(ctx)
		}
		zombie.failed(ctx, err)
	})
	_ = p.pause(ctx, 100) // the caller checks ctx
}

func (p *transactor) pause(ctx context.Context, maxMS int) error {
	return simnet.Sleep(ctx, time.Duration(1+p.rng.IntN(maxMS))*time.Millisecond)
}

// transaction is the open transaction of a transactor.
type transaction struct {
	*history.Transaction
	commit bool
	// keys has the key of its last record on each of its ranges.
	keys map[vtop.Range]string
}

// transact runs one transaction. After an error, the instance cannot continue.
func (p *transactor) transact(ctx context.Context) error {
	if p.rng.IntN(3) == 0 {
		if err := p.pause(ctx, 500); err != nil {
			return err
		}
	}
	// A client changes to the second generation between two transactions, when it learns that the cluster has it.
	// It does so more often while an ending is late, which would otherwise rarely meet that change.
	if !p.firstGenerationOnly {
		p.implicit = p.implicit || p.rng.IntN(12) == 0 || p.endingHeld && p.rng.IntN(2) == 0
	}
	t := &transaction{Transaction: p.session.Begin(), commit: p.rng.IntN(3) > 0, keys: map[vtop.Range]string{}}
	to := p.next + 1 + p.rng.Int64N(2)
	t.Consumes(p.id, p.next, to)
	for range to - p.next {
		amount := 1 + p.rng.Int64N(100)
		for _, change := range [...]int64{-amount, amount} {
			if err := p.write(ctx, t, change); err != nil {
				return err
			}
		}
	}
	if err := p.sendOffset(ctx, to); err != nil {
		return err
	}
	if p.rng.IntN(25) == 0 {
		return errCrashed
	}
	if !t.commit && p.rng.IntN(4) == 0 {
		return p.abortWithBatchLeft(ctx, t)
	}
	err := p.end(ctx, t)
	if err == nil && t.commit {
		p.next = to
		maps.Copy(p.keys, t.keys)
	}
	return err
}

// prepare chooses a range, adds it to the transaction if that is the client's job, and builds a batch for it.
func (p *transactor) prepare(ctx context.Context, t *transaction, amount int64) (vtop.Range, batch.Batch, []string,
	error) {
	r := p.world.r(p.rng.IntN(p.world.plan.ranges))
	if _, added := t.keys[r]; !added && !p.implicit {
		if err := p.retry(ctx, func() error { return p.addRange(ctx, r) }); err != nil {
			return r, nil, nil, err
		}
	}
	values := []string{t.Write(int(r.Index), amount)}
	if p.rng.IntN(4) == 0 {
		values = append(values, t.Write(int(r.Index), 0))
	}
	spec := batch.Spec{Producer: &batch.Producer{ID: p.producer.ID, Epoch: p.producer.Epoch, Sequence: p.sequences[r]}}
	for _, v := range values {
		// Compaction must keep every committed record: its key is repeated only by records that are aborted.
		if t.keys[r] = v; !t.commit && p.keys[r] != "" {
			t.keys[r] = p.keys[r]
		}
		spec.Records = append(spec.Records,
			batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(t.keys[r]), Value: []byte(v)})
	}
	p.sequences[r] += int32(len(values))
	b := batch.Build(spec)
	b.SetTransactional(true)
	return r, b, values, nil
}

// write sends a batch until it is acknowledged.
func (p *transactor) write(ctx context.Context, t *transaction, amount int64) error {
	r, b, values, err := p.prepare(ctx, t, amount)
	if err != nil {
		return err
	}
	for {
		w := p.writer()
		base, err := ask(ctx, p.client, p.known[r].Holder, func(ctx context.Context, q *process) (vtop.Offset, error) {
			return q.produceIn(ctx, w, r, b)
		})
		if err == nil {
			for i, v := range values {
				p.world.history.Stored(int(r.Index), history.Record{Offset: int64(base) + int64(i), Value: v})
			}
			return nil
		}
		if isFatal(err) {
			return err
		}
		if err := p.pause(ctx, 40); err != nil {
			return err
		}
		p.refresh(ctx, r)
	}
}

// abortWithBatchLeft sends a batch that the network holds back, and aborts. In the first generation, the abort keeps
// the epoch, so only admission stops that batch. Only a new epoch keeps it out of the next transaction, so the client
// then starts again.
func (p *transactor) abortWithBatchLeft(ctx context.Context, t *transaction) error {
	r, b, _, err := p.prepare(ctx, t, 1)
	if err != nil {
		return err
	}
	w := p.writer()
	p.hold(p.known[r].Holder, 0, func(ctx context.Context, q *process) {
		_, _ = q.produceIn(ctx, w, r, b) // nobody waits for the answer
	})
	if err := p.end(ctx, t); err != nil || p.implicit {
		return err
	}
	return errCrashed
}

// hold delivers a request late, unless the process that it was sent to has ended.
func (p *transactor) hold(to vtop.NodeName, atLeast time.Duration, serve func(context.Context, *process)) {
	delay := atLeast + time.Duration(p.rng.IntN(1<<p.rng.IntN(11)))*time.Millisecond
	if q := p.world.process(to); q != nil {
		q.spawn(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			if simnet.Sleep(ctx, delay) == nil {
				serve(ctx, q)
			}
		})
	}
}

// end commits or aborts. Sometimes the network holds the first request back, and the client repeats it.
func (p *transactor) end(ctx context.Context, t *transaction) error {
	if t.commit {
		t.Committing()
	}
	requests := 0
	if p.endingHeld = p.rng.IntN(4) == 0; p.endingHeld {
		requests++
		request := p.ending(t.commit)
		// Most must outlast the reconnection and the repeated request, or they would not meet the next transaction.
		p.hold(p.coordinator, time.Duration(p.rng.IntN(4))*40*time.Millisecond, func(ctx context.Context, q *process) {
			_, _ = request(ctx, q) // nobody waits for the answer
		})
		if err := p.reconnect(ctx); err != nil {
			return err
		}
	}
	var next fsm.Producer
	err := p.retry(ctx, func() (err error) {
		requests++
		next, err = askCoordinator(ctx, p, p.ending(t.commit))
		return err
	})
	p.world.trace.note("%s: %+v ends, commit %t, implicit %t: %v", p.name, p.producer, t.commit, p.implicit, err)
	switch {
	case err == nil && t.commit:
		t.Committed()
	case err == nil, requests == 1 && isFatal(err):
		t.Aborted()
	}
	if err == nil && p.implicit {
		p.producer, p.sequences = next, map[vtop.Range]int32{}
	}
	return err
}
