package mirror_test

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/schemalog"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/serde"
)

// These tests give each region a schema registry of its own, in which the id 1 stands for another schema.

const (
	orderSchema  = `{"type":"record","name":"Order","fields":[{"name":"quantity","type":"long"},{"name":"cents","type":"long"}]}`
	refundSchema = `{"type":"record","name":"Refund","fields":[{"name":"cents","type":"long"},{"name":"customer","type":"long"}]}`
	anOrder      = `{"quantity":2,"cents":1250}`
	aRefund      = `{"cents":5,"customer":7}`
	refused      = "refused"
)

// write produces a value with a schema to a new topic.
func (r *schemaRegistry) write(s *site, topic, schema, value string, options ...serde.Option) {
	r.w.Helper()
	encoder, err := r.Serde(r.w.Context(), serde.Schema{Type: serde.Avro, Text: schema}, options...)
	r.w.must(err)
	encoded, err := encoder.EncodeJSON(r.w.Context(), topic, []byte(value))
	r.w.must(err)
	s.CreateTopic(topic, 1)
	produce(r.w.T, s.Cluster, &kgo.Record{Topic: topic, Value: encoded})
}

// read returns the first value of a topic as a new reader decodes it.
func (r *schemaRegistry) read(s *site, topic string) string {
	r.w.Helper()
	d := decode.New(r.w.Context(), serde.With(r.Client()).ParseID)
	d.Topic = topic
	opened := d.Read(decode.ValuePart, s.records(topic)[0].Value, nil)
	if errors.Is(opened.Err, serde.ErrMirroredID) && opened.Form == plan.Binary {
		return refused
	}
	r.w.must(opened.Warning)
	return string(opened.Bytes)
}

func TestNoCopyIsDecodedWithAnotherSchemaOfItsID(t *testing.T) {
	const selection = "topics=(A[.])?orders"
	inModes(t, map[string]func(*pair){
		"the ids clash": func(p *pair) {
			inA, inB, copies := p.a.startRegistry(), p.b.startRegistry(), p.byMode("A.orders", "orders")
			inB.write(p.b, "refunds", refundSchema, aRefund)
			p.run(selection)
			inA.write(p.a, "orders", orderSchema, anOrder, serde.Subjects(serde.RecordName)) // so only the record shows the id
			p.settle()
			p.is("the copy", inB.read(p.b, copies), refused)
			p.is("the copy, with the source's registry", inA.read(p.b, copies), anOrder)
			p.is("the original", inA.read(p.a, "orders"), anOrder)
			p.is("the target's own record", inB.read(p.b, "refunds"), aRefund)

			p.stop()
			for _, r := range p.b.records("_schemas") {
				if string(r.Value) == "{}" && schemalog.IsKey(r.Key) {
					produce(p.T, p.b.Cluster, &kgo.Record{Topic: r.Topic, Key: r.Key})
				}
			}
			p.is("the copy after a tombstone", inB.read(p.b, copies), `{"cents":2,"customer":1250}`)
		},
		"the target gives out the id after the mirror has stopped": func(p *pair) {
			inA, inB := p.a.startRegistry(), p.b.startRegistry()
			inA.write(p.a, "orders", orderSchema, anOrder)
			p.run(selection)
			p.stop()
			inB.write(p.b, "refunds", refundSchema, aRefund)
			p.is("the copy", inB.read(p.b, p.byMode("A.orders", "orders")), refused)
		},
		"the target gets the same schema under the id": func(p *pair) {
			inA, inB := p.a.startRegistry(), p.b.startRegistry()
			inA.write(p.a, "orders", orderSchema, anOrder)
			p.run(selection)
			inB.write(p.b, "local", orderSchema, anOrder)
			p.is("the copy", inB.read(p.b, p.byMode("A.orders", "orders")), anOrder)
		},
		"the target gets its registry after the records": func(p *pair) {
			p.a.startRegistry().write(p.a, "orders", orderSchema, anOrder)
			p.run(selection)
			inB := p.b.startRegistry()
			inB.write(p.b, "refunds", refundSchema, aRefund)
			time.Sleep(time.Minute)
			p.is("the copy", inB.read(p.b, p.byMode("A.orders", "orders")), refused)
		},
		"the source's producers use the target's registry": func(p *pair) {
			inA, inB := p.a.startRegistry(), p.b.startRegistry()
			inA.write(p.a, "refunds", refundSchema, aRefund)
			inB.write(p.a, "orders", orderSchema, anOrder)
			p.run(selection)
			p.is("the copy", inB.read(p.b, p.byMode("A.orders", "orders")), anOrder)
		},
		"a 64-bit integer only seems to have an id": func(p *pair) {
			inA, inB := p.a.startRegistry(), p.b.startRegistry()
			inA.write(p.a, "sales", orderSchema, anOrder)
			inB.write(p.b, "refunds", refundSchema, aRefund)
			p.a.CreateTopic("orders", 1)
			produce(p.T, p.a.Cluster, &kgo.Record{Topic: "orders", Value: binary.BigEndian.AppendUint64(nil, 20_000_000)})
			p.run(selection, "emit.heartbeats.enabled=true")
			time.Sleep(2 * interval)
			p.is("the number of copies", len(p.b.records(p.byMode("A.orders", "orders"))), "1")
			for _, r := range p.b.records("_schemas") {
				if id, has := schemalog.MirroredIDOf(r.Key); has {
					p.Errorf("the target's registry was told %v", id)
				}
			}
		},
		"the mirror may not access the topic of either registry": func(p *pair) {
			p.a.startRegistry().write(p.a, "orders", orderSchema, anOrder)
			for _, s := range []*site{p.a, p.b} {
				s.grant(deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "_schemas"))
			}
			p.run(selection)
			p.is("the number of copies", len(p.b.records(p.byMode("A.orders", "orders"))), "1")
		},
		"the mirror may not write to the target's registry": func(p *pair) {
			inA, inB := p.a.startRegistry(), p.b.startRegistry()
			inA.write(p.a, "orders", orderSchema, anOrder)
			inB.write(p.b, "refunds", refundSchema, aRefund)
			all := deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "_schemas")
			all.Permission = kmsg.ACLPermissionTypeAllow
			p.b.grant(all, deny(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "_schemas"))
			p.run(selection)
			time.Sleep(time.Minute)
			p.is("the copy, with the source's registry", inA.read(p.b, p.byMode("A.orders", "orders")), anOrder)
			p.is("the original", inA.read(p.a, "orders"), anOrder)
			p.logs("Write in the target")
		},
	}, "connectors", "provenance")
}
