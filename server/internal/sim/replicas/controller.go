package replicas

import (
	"context"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// head is the controller with its log. It implements controller.Proposer.
type head struct {
	w        *world
	c        *controller.Controller
	image    *metadata.Image
	end      int64
	waiting  []proposal
	proposed chan struct{} // has a token when something waits
	state    controllerState
	epoch    int32
}

// controllerState says whether the controller decides. A quorum without a majority is a controller that is down.
type controllerState uint8

const (
	controllerActive controllerState = iota
	// controllerPaused keeps its sessions.
	controllerPaused
	// controllerDown is followed by a new controller, which gives every unfenced broker a fresh session.
	controllerDown
)

type proposal struct {
	records [][]byte
	last    int64
	done    func(int64, error)
}

const (
	clusterID = "cluster"
	topic     = "t"

	topicResource = kafka.ResourceTopic

	// controllerNode stands for the controller in the links of the network.
	controllerNode = 0
)

func newHead(w *world) *head {
	h := &head{w: w, image: metadata.Empty(), proposed: make(chan struct{}, 1)}
	h.c = h.newController()
	var features [][]byte
	for _, name := range []string{"metadata.version", "eligible.leader.replicas.version"} {
		if name != "metadata.version" && w.mix != nil && w.mix.withoutELR {
			continue
		}
		features = append(features, wire.AppendMetadataRecord(nil, &wire.FeatureLevelRecord{Name: name, FeatureLevel: metadata.ServedFeatures()[name].Max}, 0))
	}
	h.waiting = append(h.waiting, proposal{features, int64(len(features)) - 1, func(int64, error) {}})
	h.end = int64(len(features))
	h.commit()
	h.lead()
	h.tick()
	return h
}

func (h *head) newController() *controller.Controller {
	w := h.w
	o := controller.Options{
		NodeID: 100, ClusterID: w.id, Quorum: h, TopicConfigs: topicKeys, Rand: rand.New(rand.NewPCG(w.rng.Uint64(), 1)),
		Now:         h.clock,
		LinkConfigs: config.NewTable(controller.LinkKeys()...), BalanceNewCluster: w.Balances, ElectsAddingReplicas: w.Bug == ElectsArriving,
		TrustsRestored: w.Bug == TrustsRestored, TrustsUnfenced: w.Bug == TrustsUnfenced,
	}
	if w.mix != nil || w.DrawsSettings {
		o.BrokerConfigs, o.Static = brokerKeys, maps.Clone(controllerFile)
		maps.Copy(o.Static, w.drawn)
	}
	if w.mix != nil && w.mix.lasting {
		maps.Copy(o.Static, w.drawTimeouts())
	}
	return controller.New(o)
}

// lead makes the controller the active one, in the next epoch.
func (h *head) lead() {
	h.epoch++
	h.c.LeaderChanged(100, h.epoch)
}

// stop keeps an active controller from deciding for a time.
func (h *head) stop(state controllerState, d time.Duration) {
	if h.state == controllerActive {
		h.state = state
		h.w.note("the controller stops")
		h.w.after(d, h.resume)
	}
}

// resume ends what stop began.
func (h *head) resume() {
	switch h.state {
	case controllerPaused:
		h.w.note("the controller resumes")
	case controllerDown:
		h.w.note("a new controller takes over")
		h.w.report.Controllers++
		h.c = h.newController()
		h.c.Publish(h.image, nil)
		h.lead()
	}
	h.state = controllerActive
}

// firstMoment is the wall time at which a run begins.
var firstMoment = time.Unix(1_800_000_000, 0)

func (h *head) clock() time.Time { return firstMoment.Add(h.w.now) }

// ProposeAsync implements controller.Proposer.
func (h *head) ProposeAsync(_ int32, records [][]byte, done func(int64, error)) (int64, error) {
	h.end += int64(len(records))
	h.waiting = append(h.waiting, proposal{records, h.end - 1, done})
	select {
	case h.proposed <- struct{}{}:
	default:
	}
	return h.end - 1, nil
}

// EndOffset implements controller.Proposer.
func (h *head) EndOffset() int64 { return h.end }

// CheckFreeSpace implements controller.Proposer.
func (h *head) CheckFreeSpace() error { return nil }

// KRaftVersion implements controller.Proposer.
func (h *head) KRaftVersion() int16 { return 1 }

// commit commits what waits. The brokers hear of it a little later.
func (h *head) commit() {
	for len(h.waiting) > 0 {
		p := h.waiting[0]
		h.waiting = h.waiting[1:]
		d := metadata.NewDelta(h.image)
		var changes []*wire.PartitionChangeRecord
		failure := false
		for _, value := range p.records {
			m, _, err := wire.DecodeMetadataRecord(value)
			if err == nil {
				err = d.Replay(m)
			}
			if err != nil {
				h.w.fail("the controller wrote a record that cannot be replayed: %v", err)
				return
			}
			h.noteRecord(m)
			switch r := m.(type) {
			case *wire.PartitionChangeRecord:
				changes = append(changes, r)
			case *wire.FenceBrokerRecord, *wire.RegisterBrokerRecord:
				failure = true
			}
		}
		for _, r := range changes {
			if h.w.mix != nil {
				h.w.elected(h.partition(r.PartitionID), r, failure)
			}
		}
		h.image = d.Apply(p.last, 1, h.clock().UnixMilli())
		h.c.Publish(h.image, d)
		p.done(p.last, nil)
		if h.w.Balances && h.w.head != nil {
			h.w.checkFactor()
		}
		if h.w.mix != nil && h.w.head != nil {
			h.w.forgetEmptied()
			h.w.watchShortfalls()
		}
		for _, n := range h.w.nodes {
			n.scheduleUpdate()
		}
	}
}

// noteRecord adds the records to the transcript that explain what clients see.
func (h *head) noteRecord(m wire.Message) {
	switch r := m.(type) {
	case *wire.PartitionChangeRecord:
		if len(r.AddingReplicas) > 0 {
			h.w.report.Moves++
			h.w.note("partition %d moves from %v to %v", r.PartitionID, r.RemovingReplicas, r.AddingReplicas)
		}
		if r.Isr != nil && h.w.mix != nil && h.w.mix.lasting {
			h.w.note("the ISR of partition %d becomes %v", r.PartitionID, r.Isr)
		}
		if t := h.image.TopicByID(r.TopicID); r.Leader >= 0 && t != nil && t.Name == topic {
			h.w.report.Leaders++
			h.w.note("broker %d leads partition %d", r.Leader, r.PartitionID)
		}
	case *wire.FenceBrokerRecord:
		h.w.note("the controller fences broker %d", r.ID)
		h.w.nodes[r.ID-1].checkFenced()
	}
}

// tick has the controller evaluate the sessions of the brokers, again and again.
func (h *head) tick() {
	if h.state == controllerActive {
		h.c.Tick(h.clock())
		h.commit()
	}
	h.w.after(50*time.Millisecond, h.tick)
}

// call has the controller decide a request.
func (h *head) call(request wire.Message) (wire.Message, error) {
	response, _, err := h.decide(nil, request)
	return response, err
}

// decide is ask with a ticket, and returns the offset of the metadata that the response rests on.
func (h *head) decide(ticket *controller.Ticket, request wire.Message) (wire.Message, int64, error) {
	type response struct {
		response wire.Message
		offset   int64
		err      error
	}
	select {
	case <-h.proposed: // that is committed
	default:
	}
	done := make(chan response, 1)
	go func() { // it waits there for its records to be committed, while nothing else happens
		r, offset, err := h.c.Decide(context.Background(), controller.Caller{Principal: "User:ANONYMOUS", Ticket: ticket}, request, request.Info().MaxVersion)
		done <- response{r, offset, err}
	}()
	for {
		select {
		case a := <-done:
			h.commit()
			return a.response, a.offset, a.err
		case <-h.proposed:
			h.commit()
		}
	}
}

func (h *head) createTopic() {
	r := &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: topic, NumPartitions: partitions, ReplicationFactor: int16(h.w.factor())}}}
	two := "2"
	r.Topics[0].Configs = []wire.CreateTopicsRequestConfigs{{Name: "min.insync.replicas", Value: &two}}
	if h.w.DrawsSettings { // the run may last until the first check of retention, and its records have old timestamps
		r.Topics[0].Configs = append(r.Topics[0].Configs, wire.CreateTopicsRequestConfigs{Name: "retention.ms", Value: config.Value("-1")})
	}
	if h.w.mix != nil {
		r.Topics[0].Configs = h.w.mix.topicConfigs()
	}
	response, err := h.call(r)
	if err != nil || response.(*wire.CreateTopicsResponse).Topics[0].ErrorCode != kafka.None {
		h.w.fail("the topic is not created: %+v, %v", response, err)
	}
}

func (h *head) partition(p int32) *metadata.Partition { return h.image.Topic(topic).Partition(p) }
