package main

import (
	"time"

	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

// Payment is a payment; its key is the card's number.
type Payment struct{ Cents int64 }

// Burst sums up the payments of one card without a pause of ten minutes.
type Burst struct{ Payments, Cents int64 }

func fraud(b *streams.Builder) {
	streams.Use(b, codec.JSON[Payment]())
	streams.Use(b, codec.JSON[Burst]())
	byCard := streams.StreamFrom[string, Payment](b, "payments").GroupByKey()
	bursts := streams.AggregateSessions(streams.Session(byCard, streams.Inactivity(10*time.Minute).Grace(time.Minute)),
		func(_ string, p Payment, b Burst) Burst { return Burst{b.Payments + 1, b.Cents + p.Cents} },
		func(_ string, a, b Burst) Burst { return Burst{a.Payments + b.Payments, a.Cents + b.Cents} },
		streams.Store("bursts"))
	suspicious := func(_ streams.Windowed[string], b Burst) bool { return b.Payments > 5 && b.Cents > 100_000 }
	bursts.ToStream().Filter(suspicious).To("suspicious-cards")
}
