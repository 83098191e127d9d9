package replicas

import (
	"fmt"
	"iter"
	"runtime/debug"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// Parts of the write path adapt to what they measure: the commit delay, the choice between the journal and a direct fsync, and the
// pace of drains and checkpoints. A run with drawn settings gives them the load and the volumes to do so.

// producerPause returns the time until the next record. Now and then records come in a burst, which the commit delay groups. After the
// faults they come more slowly, since a run may then wait for long timeouts.
func (w *world) producerPause(p int32) time.Duration {
	switch {
	case w.mix != nil && w.mix.lasting: // the run is long
		return w.between(10*time.Millisecond, 300*time.Millisecond)
	case !w.DrawsSettings:
	case !w.chaos:
		return w.between(10*time.Millisecond, 200*time.Millisecond)
	case w.bursts[p] > 0:
		w.bursts[p]--
		return w.between(50*time.Microsecond, time.Millisecond)
	case w.one(150):
		w.bursts[p] = 40
	}
	return w.between(time.Millisecond, 30*time.Millisecond)
}

// padding makes a few records about as large as the largest append that the journal takes.
func (w *world) padding() []record.RecordHeader {
	if !w.DrawsSettings || w.mix != nil || !w.one(200) { // the segments of a mix are smaller than that
		return nil
	}
	return []record.RecordHeader{{Value: make([]byte, 12<<10+w.rng.IntN(24<<10))}}
}

// drawVolume returns a volume that is limited by its IOPS or by its bandwidth, or nil if the run draws no settings.
func (n *node) drawVolume() *logdir.Volume {
	w := n.w
	if !w.DrawsSettings {
		return nil
	}
	return &logdir.Volume{
		PerSync: w.between(100*time.Microsecond, 20*time.Millisecond), PerByte: w.between(0, 2*time.Microsecond), Pause: n.pause,
	}
}

// worker is a coroutine that runs background tasks of brokers, so that other events can happen while a task pauses.
type worker struct {
	task    func() // nil while the worker is idle
	resume  func() (struct{}, bool)
	suspend func(struct{}) bool
	stop    func()
}

// workers are those of a run. Only one of them, or the simulator itself, runs at any time.
type workers struct {
	all, idle []*worker
	running   *worker
}

// abandoned is the panic that unwinds a task which is still paused at the end of the run.
type abandoned struct{}

func (k *worker) loop(suspend func(struct{}) bool) {
	defer func() {
		if p := recover(); p != nil && p != (abandoned{}) {
			panic(fmt.Sprintf("%v\n%s", p, debug.Stack())) // the simulator would see only its own stack
		}
	}()
	k.suspend = suspend
	for more := true; more; more = suspend(struct{}{}) {
		k.task()
		k.task = nil
	}
}

// run runs a task until it ends or pauses.
func (ws *workers) run(task func()) {
	var k *worker
	if last := len(ws.idle) - 1; last >= 0 {
		k, ws.idle = ws.idle[last], ws.idle[:last]
	} else {
		k = new(worker)
		k.resume, k.stop = iter.Pull(k.loop)
		ws.all = append(ws.all, k)
	}
	k.task = task
	ws.resume(k)
}

func (ws *workers) resume(k *worker) {
	outer := ws.running
	ws.running = k
	k.resume()
	ws.running = outer
	if k.task == nil {
		ws.idle = append(ws.idle, k)
	}
}

func (ws *workers) stop() {
	for _, k := range ws.all {
		k.stop()
	}
}

// pause suspends the running task. If the broker crashes meanwhile, the task never continues.
func (n *node) pause(d time.Duration) {
	k := n.w.workers.running
	n.w.report.Paused++
	n.later(d, func() { n.w.workers.resume(k) })
	if !k.suspend(struct{}{}) {
		panic(abandoned{})
	}
}
